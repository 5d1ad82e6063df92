"""PVE's archives of guests, the jobs that make them, and how long they are kept."""
