"""The parts of the commands that import, adopt and release guests."""
