"""Restore all missing guests of a site, or of a dead node, in one step."""
