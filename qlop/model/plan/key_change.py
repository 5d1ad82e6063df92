"""Describe a key that differs between two revisions of the manifests."""

from qlop.model.value_class import value_class

SERVICE = "Service"
FILE = "File"
"""The kind of a playbook, a script or an encrypted secret. Its name is its path."""


@value_class
class KeyChange:
    """An equal change in the documents ``names``. A service also has the keys that it inherits."""

    kind: str
    names: tuple[str, ...]
    key: str
    """The path below ``spec``. Empty for a document or a file as a whole."""
    old: str
    """Empty if the key is new. It has no notes, no secret and no content of a file."""
    new: str
    """Empty if the key is removed."""
    effect: str = ""
    """What follows, now or later. Empty if the values say it."""
    is_in_plan: bool = False
    """The plan shows the change already, with an action or as a new or removed guest."""
