"""Texts and gauges. Pure."""
