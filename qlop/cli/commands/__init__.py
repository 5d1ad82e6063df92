"""One file for each command.

``cli/help/command_table.py`` names the module of each command, so that the help and the other
commands need not import it. Flags, exit codes and JSON keys are released: add to them, but change
none.
"""
