"""Tests with a real git server that has pull requests."""
