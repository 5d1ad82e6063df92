"""Replace a guest by a new one, and move its persistent disks.

Some changes, such as a new source, can't be made in an existing guest. For a while two guests then
exist for one name, and only one may run. Their owner marks have the progress, because the journal
can be lost at each step.
"""
