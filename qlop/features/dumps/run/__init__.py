"""Stream dumps between database servers and their folder.

A dump can take hours, and its data does not pass through PVE. So it is no action of a plan: it runs
in a process of its own (``worker.py``), and no cycle waits for it.
"""
