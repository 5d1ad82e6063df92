"""All parsers, with any input."""
