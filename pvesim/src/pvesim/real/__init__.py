"""Real guests: simulated VMs whose programs really run, in Linux namespaces."""
