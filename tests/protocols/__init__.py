"""Health checks against the real servers of Debian."""
