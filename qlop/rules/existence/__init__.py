"""Find out whether a guest exists, has existed, or could be another existing guest."""
