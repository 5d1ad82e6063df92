"""The command line.

A command reads its arguments, asks for a result, and prints it. If a daemon runs, most commands ask
it, because it already knows the cluster. Otherwise they read the cluster, and call the same route
themselves. A decision belongs in ``command_rules``, where a test needs no terminal.

``client`` asks the daemon, ``own_reads`` reads without it, and ``printing`` writes the output.

Imports take most of the time of a short command. So ``start.py`` and ``main.py`` load only the
command that was typed.
"""
