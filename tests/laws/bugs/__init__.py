"""The law of bugs: a bug in any function silences nothing, and does no harm."""
