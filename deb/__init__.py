"""The parts of the Debian package. ``scripts/package`` builds it."""
