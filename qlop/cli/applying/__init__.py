"""The parts of ``qlop apply``: plan files, and the end of a run."""
