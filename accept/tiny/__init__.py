"""Build a tiny Linux for VMs and containers, which stores a value and shows it over HTTP."""
