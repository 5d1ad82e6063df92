"""What the clusters of a fleet tell each other."""
