"""The traffic to services: who reaches them, and on which way."""
