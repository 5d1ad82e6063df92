"""The commands of each feature.

They lie here and not in ``features``, because they need the terminal and the connection to the
daemon, which a feature may not import.
"""
