"""The rules for images."""
