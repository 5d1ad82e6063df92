"""Who may reach a service (``allowFrom``), and the probes that prove it."""
