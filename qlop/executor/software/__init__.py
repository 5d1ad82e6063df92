"""Carry out runs in guests, and keep their output."""
