"""Create guests.

A creation takes several calls, and qlop can be killed between any two. So the hardware ids of a new
guest are calculated and not drawn, and a second attempt makes the same guest. ``rules.existence``
decides before whether it may be created at all.
"""
