"""Times as people write them, schedules, maintenance windows, and how long things last."""
