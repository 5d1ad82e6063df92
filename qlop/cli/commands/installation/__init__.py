"""Commands that set up and run qlop."""
