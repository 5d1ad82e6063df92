"""Load tests with k6, which a change must pass.

Limits are fixed, and not relative to a first measurement, because other guests change the figures.
"""
