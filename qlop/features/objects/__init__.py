"""Objects of the whole cluster, such as pools."""
