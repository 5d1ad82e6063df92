"""Hold actions that are too many at once, or that have to wait for others.

A rule sees one guest, and a change that is right for each guest can still take a whole service
down. Gates see the whole plan. They only remove actions, so no gate can undo the caution of
another.
"""
