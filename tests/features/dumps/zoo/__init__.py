"""Schemas with every feature that makes a restore hard, in real servers."""
