"""The formats and limits of single values."""
