"""The commands that report on healing, and restart a guest."""
