"""The values of each feature: what is declared, observed, planned and remembered.

They lie here and not in ``features``, because manifests, the journal and the audit need them, and
may not import the rules of a feature.
"""
