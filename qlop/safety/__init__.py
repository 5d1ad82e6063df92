"""Check every finished plan against the safety rules, independently of the planner."""
