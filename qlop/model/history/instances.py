"""Describe the sets of cloud-init values with which a VM has booted.

cloud-init calls such a set an instance, and sets users, passwords and SSH keys once for each.
Each write of qlop has all earlier instances, so the journal needs only the last write of a VM.
"""

from dataclasses import replace
from datetime import datetime

from qlop.model.action.expect import Key
from qlop.model.ids import NodeName
from qlop.model.value_class import value_class

_LISTED_MAX = 30
_DOUBT = "?"
_NEXT = ">"


@value_class
class Instances:
    """The past of one VM. Each text is a digest by ``rules/config/instance_id.py``."""

    served: tuple[str, ...] = ()
    """The instances with which the VM has booted. The last boot is last."""
    doubtful: tuple[str, ...] = ()
    """The instances with which it may have booted, such as by a reboot from inside."""
    is_whole: bool = False
    """The VM has had no other instance."""
    written: str = ""
    """The instance that qlop has written last, empty if it is unknown."""

    def with_served(self, instance: str) -> Instances:
        """Return the past after a boot."""
        earlier = tuple(digest for digest in self.served if digest != instance)
        return replace(self, served=(*earlier, instance))

    def with_doubtful(self, *instances: str) -> Instances:
        """Return the past with instances that the VM may have read."""
        return replace(self, doubtful=tuple(dict.fromkeys((*self.doubtful, *instances))))


@value_class
class LastWrite:
    """qlop's last write to the cloud-init values of a VM, or the creation of the VM."""

    instances: Instances
    at: datetime
    node: NodeName
    has_booted: bool = False
    """The journal has a later boot."""


def _text(past: Instances) -> str:
    is_whole = past.is_whole and max(len(past.served), len(past.doubtful)) <= _LISTED_MAX
    doubtful = (_DOUBT + digest for digest in past.doubtful[-_LISTED_MAX:])
    words = [*past.served[-_LISTED_MAX:], *doubtful, _NEXT + past.written]
    return " ".join(words if is_whole else [_DOUBT, *words])


def _parsed(text: str) -> Instances:
    words = [word for word in text.split() if word != _DOUBT]
    return Instances(
        served=tuple(word for word in words if word.isalnum()),
        doubtful=tuple(word[1:] for word in words if word.startswith(_DOUBT)),
        is_whole=_DOUBT not in text.split(),
        written="".join(word[1:] for word in words if word.startswith(_NEXT)),
    )


INSTANCES = Key("instances", _parsed, _text)
"""The past of a VM, in the record of a write to its cloud-init values."""
