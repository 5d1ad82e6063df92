"""Copies of guests on the closed test network: make, check and delete them."""
