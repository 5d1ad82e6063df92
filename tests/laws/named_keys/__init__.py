"""The law that a plan names each changed key."""
