"""Notifications: which problems are reported, and how they are delivered."""
