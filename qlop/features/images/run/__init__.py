"""The reads and writes for images."""
