"""Write manifests for unmanaged guests."""
