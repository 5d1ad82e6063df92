"""The scripts that people wrote for a release get the same results from today's code.

| File | Content |
|---|---|
| ``stories.py`` | the scripts, on the inherited site and without a terminal |
| ``script.py``, ``facts.py`` | what is noted of each command, request and look at pvesim |
| ``records/VERSION/`` | what that release did. Only ``scripts/record-release`` writes these files. |
| ``corrections.yaml`` | each difference from a record that is allowed, with its reason |

The stories also run in the checkouts of old releases, with their ``tests/inherited/site.py``. So
they may use only what 1.4.0 has there, and of qlop only ``main.outcome``.
"""
