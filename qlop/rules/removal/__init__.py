"""Handle guests that were removed from the manifests."""
