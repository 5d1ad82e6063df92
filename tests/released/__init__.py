"""The scripts that people wrote for the last release get the same results from today's code.

| File | Content |
|---|---|
| ``stories.py`` | the scripts, on the inherited site and without a terminal |
| ``script.py``, ``facts.py`` | what is noted of each command, request and look at pvesim |
| ``records/VERSION/`` | what that release did. Only ``scripts/record-release`` writes these files. |
| ``corrections.yaml`` | each allowed difference, with what users gain and their upgrade step |

The stories also run in the checkout of that release, with its ``tests/inherited/site.py``. So
they may use only what it has there, and of qlop only ``main.outcome``.
"""
