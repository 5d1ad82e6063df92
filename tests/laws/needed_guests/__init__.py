"""The law of needed guests: qlop works without the guests that serve it."""
