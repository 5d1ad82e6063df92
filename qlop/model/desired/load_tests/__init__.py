"""Load tests in the manifests."""
