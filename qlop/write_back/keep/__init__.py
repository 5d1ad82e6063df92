"""Keep the changes that people have made in PVE, by writing them into the manifests."""
