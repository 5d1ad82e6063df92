"""The steps of ``qlop prepare``."""
