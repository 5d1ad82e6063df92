"""Guests in the terms of PVE: options, disks, networks, and the owner mark.

PVE accepts many spellings of one value, and each option has its own effect on a running guest.
Manifests and guests are both brought into the normal form of ``option_table.py``, so that equal
values compare as equal, and a new option is one row.
"""
