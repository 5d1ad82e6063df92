"""Copy servers and the VMs of another cluster into this one. Commands run this, not the daemon.

A copy needs root on the source, and must happen only once. So it is no manifest, which a revert
could repeat, and the daemon needs no such login. An interrupted copy goes on when the command is
given again.

A copy does not turn its source off, because the undo would need a person there. Databases move as
stopped files: dumps round ``FLOAT`` values, and take hours. A VM keeps its MACs, for DHCP and
licences.
"""
