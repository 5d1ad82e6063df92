"""Make a plan: the order in which the rules of ``guests`` and ``features`` apply."""
