"""The changes that qlop can make to a cluster.

To add an action:

1. Add its class to ``action.py`` and to ``GuestAction``, and its ``Verb`` to ``verb.py``.
2. Add its rows to ``traits.py``, ``model/formats/stored_names.py`` and ``model/text/json_keys.py``.
3. Run ``scripts/check --fast``. The type checker names each ``match`` that needs a case. End a new
   ``match`` over actions with ``assert_never``.
4. Let a rule propose it, with ``**on_guest(name, guest)``. Each cycle plans again, and sends only a
   guest's first action. So the reason must be in the cluster or the journal, not in an earlier step.
5. Add it to ``tests/cycle/executor/planned.py``, ``tests/cycle/executor/fake_cluster.py``,
   ``tests/laws/support/world.py`` and ``tests/faults/action_cases.py``.
6. Run ``scripts/test --unit``. It asks for a safety rule, the privilege, and rows in tables of tests.
7. Run ``pytest tests/faults/test_actions.py -k NAME``. If the action is repeated after a lost
   answer (``Effect.NOTHING``), allow that in ``tests/faults/trial.py``.

PVE must answer the call with the id of a task, or with nothing. Other answers count as lost, and
need code in ``cycle/executor/sender.py``.
"""
