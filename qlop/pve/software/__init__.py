"""Read the results of runs in guests."""
