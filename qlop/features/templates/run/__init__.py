"""The reads and writes for templates."""
