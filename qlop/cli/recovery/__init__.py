"""The parts of the commands for backups and dumps.

A restore begins with questions to a person, and often runs on a new machine without a daemon or a
journal. These steps find the backup, ask, and follow the work. The commands for a file, a guest, a
node and a site share them.
"""
