"""Commands that copy existing machines into the cluster."""
