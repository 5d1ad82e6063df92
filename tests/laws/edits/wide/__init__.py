"""The world ``cluster``: stops, failures and restores of qlop, with several services."""
