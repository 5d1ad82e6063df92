"""Find out whether a guest exists, has existed, or could be another existing guest.

A manifest without a guest does not prove that the guest is new. Its node may be off, somebody may
have deleted it, or the journal may be lost. An empty guest in its place would take its address and
hide the loss. So these rules look for each trace, and hold the guest in doubt.
"""
