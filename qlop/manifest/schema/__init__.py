"""The schema of manifests.

One set of classes checks the files, and is the source of the JSON schema for editors and of the
reference in the manual. So their descriptions are texts for users, and their keys are released.
"""
