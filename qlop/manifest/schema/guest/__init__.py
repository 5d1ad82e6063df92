"""The parts of a manifest that describe a guest."""
