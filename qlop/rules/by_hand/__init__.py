"""Tell changes that people made in PVE from changes of the manifests, and ask before undoing them."""
