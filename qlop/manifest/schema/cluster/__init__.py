"""The parts of the Cluster document."""
