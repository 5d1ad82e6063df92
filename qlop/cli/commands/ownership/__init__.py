"""Commands that say which guests qlop manages."""
