"""Load tests with the real k6, and the rules for them."""
