"""Find what stays with the old VMID when another guest takes the place of a guest."""
