"""Configuration files in guests."""
