"""Check whether a guest may be changed now."""
