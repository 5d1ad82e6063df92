"""What a cycle publishes: the status, its events, and what in it is down, needs a person or waits.

The terminal, the page, notifications and metrics must agree. So none of them reads the cluster: all
show the same ``Status``, and ask these modules what it means.
"""
