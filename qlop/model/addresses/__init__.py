"""The addresses of guests, from the manifests, the cluster and the journal together."""
