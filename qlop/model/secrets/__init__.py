"""References to secrets, and the masking of their values in any text."""
