"""Decide whether a retention may apply: a shorter one deletes data, and needs an approval."""
