"""The schema of software in guests."""
