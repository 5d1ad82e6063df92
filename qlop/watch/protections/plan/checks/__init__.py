"""Judge one kind of protection in each module.

qlop adds the delay, the end, the acceptance, the gauges and the line in the status. To add an alarm:

1. Add the code of its problem to ``Protection`` in ``model/features/protections/report.py``.
2. Write a function that yields a ``ProtectionResult`` for each node, as in ``root_space.py``.
   ``services.py`` shows how a check asks for an API call of its own.
3. List it in ``plan/all_checks.py``, and name it in ``show/words.py``.
4. Add its row to ``docs/problems.md``, and a test to ``tests/watch/protections``.
"""
