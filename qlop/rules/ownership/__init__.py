"""Find out which guests qlop manages."""
