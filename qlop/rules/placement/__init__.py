"""Choose the node and the template of a guest."""
