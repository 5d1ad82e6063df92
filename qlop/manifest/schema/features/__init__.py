"""The keys of each feature."""
