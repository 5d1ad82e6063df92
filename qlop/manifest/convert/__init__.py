"""Convert manifests to the desired state, with the options that PVE accepts."""
