"""Objects of the whole cluster, such as pools.

All kinds share their actions, and need a ``comment`` for the owner mark. To add a kind:

1. Add it to ``SubjectKind`` and ``OBJECT_KINDS`` in ``model/subject.py``.
2. Add its rows to ``adapters/pve/calls/objects.py``, ``adapters/pve/parsers/parse_objects.py`` and
   ``cycle/planner/required_privileges.py``. qlop does not start without them.
3. Add its key to ``ClusterSpec``, its fields to ``manifest/schema/features/objects.py``, and their
   conversion to ``manifest/features/objects.py``.
4. If its removal can lose something, add a rule to ``plan/cluster_objects.py`` and to
   ``cycle/safety/features/objects.py``.
5. If pvesim answers its routes with 501, add them there. A new kind of task needs a line in
   ``tests/pvesim/accidents/test_vanished_guest.py``.
"""
