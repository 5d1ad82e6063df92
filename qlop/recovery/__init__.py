"""Plan how guests come back from their backups: one guest, those of a dead node, or a whole site.

Commands and the page ask for these plans. They become orders, which the cycle carries out.
"""
