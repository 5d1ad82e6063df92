"""The parts of ``qlop demo``."""
