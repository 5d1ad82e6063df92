"""Move guests away from nodes in maintenance, and back afterwards."""
