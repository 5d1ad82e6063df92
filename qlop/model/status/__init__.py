"""What a cycle publishes: the status, its events, and what in it is down, needs a person or waits."""
