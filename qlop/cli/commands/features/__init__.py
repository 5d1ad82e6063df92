"""The commands of each feature."""
