"""The conversion and the checks of the keys of each feature."""
