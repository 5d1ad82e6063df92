"""The rules for templates."""
