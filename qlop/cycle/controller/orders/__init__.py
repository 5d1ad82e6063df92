"""Gives each order one state. ``kinds.py`` has the case of each kind of order."""
