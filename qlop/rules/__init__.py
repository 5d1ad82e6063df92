"""The rules for every guest: whose it is, whether it exists, and how it changes."""
