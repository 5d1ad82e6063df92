"""Remember the values that qlop overwrites, and restore or name them when their key is removed."""
