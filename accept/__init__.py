"""Prove qlop on a real cluster. See ``docs/testing.md``.

This package imports neither qlop nor any library. It uses the ``qlop`` command and the API of PVE.
"""
