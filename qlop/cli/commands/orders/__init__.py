"""Commands that allow, stop or request changes."""
