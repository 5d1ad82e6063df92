"""Predict what a plan, an order or other manifests would change.

A plan has only the next action of each guest. People decide on the whole result, so this package
plans ahead on a predicted cluster, and describes the later effect of each changed key.
"""
