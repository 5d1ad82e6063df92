"""Measure the time and memory that qlop needs."""
