"""Keep the old disks on a failed node, and find what is left to do when the node is back."""
