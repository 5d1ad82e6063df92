"""Let guests survive the failure of their node, with replication and PVE HA.

In PVE this needs a replication job, an HA resource and a rule that fit together, and a mistake
shows only when the node dies. This feature derives them from one key, and says beforehand whether
the guest would come back.
"""
