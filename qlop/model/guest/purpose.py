"""Name the temporary guests: copies on the closed test network, and the VMs of templates.

A copy has an owner mark with a service name of its own, such as ``restore-test/web``. No manifest
can have such a name, so a copy is never taken for the original.
"""

from enum import Enum

from qlop.model.ids import GuestName, ServiceName


class Purpose(Enum):
    """Why a copy exists. The value is the first part of its service name."""

    RESTORE_TEST = "restore-test"
    """To check that the backup can be restored. The copy is deleted after the checks."""
    TEST_COPY = "test-copy"
    """For people, until the time in its owner mark."""
    LOAD_TEST = "load-test"
    """To measure it with k6, or because the measured copy depends on it."""
    TEMPLATE = "template"
    """A VM of a template that qlop builds (``build_mark``). It is not on the test network."""


class Recovery(Enum):
    """A recovery that a restore test can measure on its copy, after the restore."""

    REBOOT = "reboot"
    BAD_CHANGE = "bad-change"


def service_of_copy(purpose: Purpose, service: ServiceName) -> ServiceName:
    """Return the service name of the copies of a service."""
    return ServiceName(f"{purpose.value}/{service}")


def purpose_of(service: ServiceName) -> Purpose | None:
    """Return why the copies with this service name exist, None if it is not that of a copy."""
    word, slash, _ = service.partition("/")
    return next((one for one in Purpose if one.value == word), None) if slash else None


def original_service(service: ServiceName) -> ServiceName:
    """Return the service whose guests were copied."""
    return ServiceName(service.partition("/")[2])


def name_of_copy(purpose: Purpose, original: GuestName) -> GuestName:
    """Return the name of a copy, such as ``web@restore-test``."""
    return GuestName(f"{original}@{purpose.value}")


def copy_in(name: str) -> tuple[GuestName, Purpose | None]:
    """Return the original and the purpose in the name of a copy. Other names have no purpose."""
    original, _, word = name.partition("@")
    return GuestName(original), next((one for one in Purpose if one.value == word), None)
