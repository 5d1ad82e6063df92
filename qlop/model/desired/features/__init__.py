"""What manifests say about each feature."""
