"""The parts of ``qlop new``."""
