"""Start processes of qlop without the second that its imports take. See ``docs/development/testing.md``."""
