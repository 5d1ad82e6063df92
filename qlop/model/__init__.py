"""Frozen values that all other packages share.

The parts of qlop that read and write must not import those that decide. They meet in these values:
``desired``, ``observed``, ``history`` and ``orders`` go into a plan, and ``plan``, ``action`` and
``status`` come out. A value never changes, so a cycle can keep it, compare it, and hand it to other
tasks.

A function belongs here if several layers need the same answer. Begin with ``reading.py``.
"""
