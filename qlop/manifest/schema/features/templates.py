"""The schema of templates that qlop builds."""

from typing import Annotated

import yaml
from pydantic import AfterValidator, Field

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.features.software import Provision
from qlop.manifest.schema.guest import hardware, health_and_updates, images
from qlop.manifest.schema.guest.user_data import without_secrets
from qlop.manifest.schema.schedules import ScheduleText
from qlop.manifest.schema.values import field_types, pve_limits
from qlop.manifest.schema.values.value_formats import invalid_value

USER_DATA_MAX = 256 * 1024


def _user_data(text: str) -> str:
    if len(text) > USER_DATA_MAX:
        message = f"userData has more than {USER_DATA_MAX} characters"
        raise invalid_value("out-of-range", message, "put large files into provision")
    if not text.startswith(("#cloud-config", "#!")):
        hint = "begin it with the line #cloud-config, or with #!/bin/sh"
        raise invalid_value("malformed", "cloud-init would ignore this userData", hint)
    if text.split(maxsplit=1)[0] == "#cloud-config":
        _check_cloud_config(text)
    return text


def _check_cloud_config(text: str) -> None:
    """Refuse text that cloud-init would skip with a mere warning."""
    hint = "correct it; `cloud-init schema --config-file FILE` checks it"
    try:
        top = yaml.compose(text, yaml.SafeLoader)
    except (yaml.YAMLError, RecursionError) as error:
        mark, problem = getattr(error, "problem_mark", None), getattr(error, "problem", "")
        where = f" in its line {mark.line + 1}: {problem}" if mark is not None else ""
        raise invalid_value("malformed", f"userData has invalid YAML{where}", hint) from None
    if top is not None and not isinstance(top, yaml.MappingNode):
        raise invalid_value("malformed", "#cloud-config must have keys, such as runcmd", hint)


UserData = Annotated[str, AfterValidator(without_secrets), AfterValidator(_user_data)]
Package = Annotated[
    str, field_types.Matching(r"^[A-Za-z0-9@][A-Za-z0-9_.+:~=/-]*$", "name of a package")
]


class TemplateSpec(ManifestModel):
    """The image, what is installed in it, and where it is built."""

    image: images.DiskImage = Field(
        description="A cloud image: a short name (`debian-13`), a download, or a volume."
    )
    storage: field_types.StorageRef = Field(description="Storage for the disk of the template.")
    size: field_types.Size | None = Field(
        None, description="Minimum size of the disk during the build; 4GiB by default."
    )
    networks: list[hardware.Network] = Field(
        min_length=1,
        max_length=1,
        description="The network for builds and tests, from which a package mirror can be"
        " reached. Without `address`, they use DHCP.",
    )
    dns: hardware.Dns | None = Field(
        None, description="Name resolution there; by default that in `defaults` of the Cluster."
    )
    packages: list[Package] | None = Field(
        None, description="Packages to install, besides the guest agent."
    )
    user_data: UserData | None = Field(None, description="Text for cloud-init. No secrets.")
    provision: Provision | None = Field(
        None, description="Playbooks or a script, which run last. See [software](software.md)."
    )
    health: list[health_and_updates.Check] | None = Field(
        None, max_length=10, description="Checks that a clone must pass. See [health](health.md)."
    )
    renew: ScheduleText | None = Field(
        None, description="When a new version is built, besides after a change of this document."
    )
    memory: field_types.Memory | None = Field(None, description="Memory; 1GiB by default.")
    cpu: hardware.Cpu | None = Field(
        None, description="The processor; by default 2 cores of `x86-64-v2-AES`."
    )
    machine: field_types.Machine | None = Field(None, description="Machine type.")
    bios: pve_limits.Bios | None = Field(None, description="Firmware.")
    efi_disk: hardware.EfiDisk | None = Field(None, description="Disk for the UEFI variables.")
