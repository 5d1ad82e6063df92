"""Predict what a plan or other manifests would change."""
