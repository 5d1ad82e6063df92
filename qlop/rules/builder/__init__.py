"""Build the plan: its actions and verdicts, the free capacity, and the times that count."""
