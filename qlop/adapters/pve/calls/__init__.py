"""The calls of the PVE API, as values.

Pure: nothing is sent here. Paths, parameter names and types are valid for PVE 8.2 to 9.3
(``docs/compatibility.md``).
"""
