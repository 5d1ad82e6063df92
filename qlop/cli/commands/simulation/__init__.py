"""Commands for the simulated cluster."""
