"""Who may reach a service (``allowFrom``), and the probes that prove it.

A wrong rule cuts users off, and PVE has no transaction for rules. So rules are written in versions,
and each change is a trial that can go back to the last version. Services share no IP sets, whose
edit would skip their approvals. With the policy ``DROP``, a deleted group would lock everybody out.
"""
