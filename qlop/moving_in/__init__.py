"""Copy servers and the VMs of another cluster into this one. Commands run this, not the daemon."""
