"""Keep qlop itself at work: its tasks, its lease, its own files, and its access to the cluster."""
