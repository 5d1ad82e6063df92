"""Compare the configuration of guests with their manifests, and plan the changes."""
