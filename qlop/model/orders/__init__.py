"""The orders of people, which of them are active, and how they follow a rename."""
