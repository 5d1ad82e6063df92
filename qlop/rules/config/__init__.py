"""Compare the configuration of guests with their manifests, and plan the changes.

PVE accepts many values with which a guest can't start, and applies a pending value at any start. So
a difference is not simply written: ``config_diff.py`` finds it, the checks look for harm, and
``allowed_changes.py`` decides which part may be written now.
"""
