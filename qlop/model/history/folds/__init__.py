"""Build the history from the records of the journal. Start with ``fold``."""
