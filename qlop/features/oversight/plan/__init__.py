"""Judge the stop of a guest that qlop does not manage."""
