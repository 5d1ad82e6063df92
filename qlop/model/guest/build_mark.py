"""Describe the VMs of a template that qlop builds.

Their owner marks have the service ``template/NAME``, and in ``build`` the version and the stage.
So a build continues after qlop was stopped at any step.
"""

import re
from enum import Enum
from typing import override

from qlop.model.guest.owner_mark import OwnerMark
from qlop.model.guest.purpose import Purpose, copy_in, original_service, purpose_of
from qlop.model.ids import GuestName
from qlop.model.value_class import value_class

_BUILD = re.compile(r"([0-9]{1,9})-([0-9a-f]{8}):([a-z-]+)(?::(\S+))?")
_NAME = re.compile(r"([^@]+)@v[0-9]+(?:-.+)?")


class Stage(Enum):
    """What a VM is for, and how far it is."""

    INSTALL = "install"
    CLEANED = "cleaned"
    """The identity of the machine is removed. The VM becomes a template, and is then tested."""
    HALF_TESTED = "half-tested"
    """The first clone has passed. The detail is a digest of its identity."""
    TESTED = "tested"
    FAILED = "failed"
    TEST = "test"
    """A clone that tests the template. The detail is its number."""
    COPY = "copy"
    """A copy of a tested template. The detail is the node for which it is made."""


@value_class
class Build:
    """The version of a template, the ``digest`` of its declaration, and the stage of a VM."""

    version: int
    digest: str
    stage: Stage
    detail: str = ""

    @override
    def __str__(self) -> str:
        return f"{self.version}-{self.digest}:{self.stage.value}:{self.detail}".rstrip(":")

    @property
    def has_passed(self) -> bool:
        """Return whether the disk of the VM has passed the test."""
        return self.stage in {Stage.TESTED, Stage.COPY}


def parse_build(text: str) -> Build | None:
    """Return the build with this text form, None if the text is not valid."""
    found = _BUILD.fullmatch(text)
    if found is None or found[3] not in {stage.value for stage in Stage}:
        return None
    version, digest, stage, detail = found.groups("")
    return Build(version=int(version), digest=digest, stage=Stage(stage), detail=detail)


def template_of(mark: OwnerMark | None) -> tuple[str, Build] | None:
    """Return the name of the template and the build in a mark, None for other marks."""
    if mark is None or purpose_of(mark.service) is not Purpose.TEMPLATE:
        return None
    build = parse_build(mark.build)
    return (original_service(mark.service), build) if build is not None else None


def name_for(template: str, build: Build) -> GuestName:
    """Return the name of a VM in plans and in the journal, such as ``base@v3-test-1``."""
    ends = {Stage.TEST: f"-test-{build.detail}", Stage.COPY: f"-{build.detail}"}
    return GuestName(f"{template}@v{build.version}{ends.get(build.stage, '')}")


def is_temporary(name: str) -> bool:
    """Return whether this is the name of a copy, or of a VM that builds a template."""
    _, purpose = copy_in(name)
    return purpose is not None or bool(template_in_name(name))


def template_in_name(name: str) -> str:
    """Return the template to which the VM with this name belongs, empty for other names."""
    found = _NAME.fullmatch(name)
    return found[1] if found else ""
