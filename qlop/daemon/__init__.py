"""The process of ``qlop run``: ``main.py`` starts its tasks, and ``web`` answers its requests.

``leases.py`` decides when it may work, ``signals.py`` stops it, and ``control.py`` has all that a
request can call. ``shared.py`` has their common state.

``wiring`` creates the real components and connects them. It knows all packages below it, so that
they need not know each other. Commands that work without a daemon use the same wiring.
"""
