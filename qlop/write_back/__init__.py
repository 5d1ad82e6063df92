"""Write what PVE has into the manifests: whole guests, and the changes that people have made.

A cycle only reads manifests. These jobs edit them: for a command, the page, or ``byHand: keep``.
"""
