"""The schema of a guest's processor, disks and networks.

Most fields are optional here, because a profile may have them. Required fields are checked after
profiles and defaults are merged. The descriptions are the text of the manifest reference.
"""

import re
from typing import Annotated, Literal

from pydantic import ConfigDict, Field, ValidationInfo, field_validator
from pydantic_core import PydanticCustomError

from qlop.manifest.schema.base import ManifestModel, OptionsModel, keys
from qlop.manifest.schema.guest.devices import ContainerDevice, Cores, LxcLine, Trunk, VendorName
from qlop.manifest.schema.guest.user_data import ServiceUserData
from qlop.manifest.schema.secrets import Password, SecretUse, VariableField
from qlop.manifest.schema.values import field_types, pve_limits
from qlop.manifest.schema.values.value_formats import invalid_value


class Cpu(OptionsModel):
    """The processor."""

    removable = keys("cores type flags limit units vcpus affinity hvVendorId")

    sockets: int | None = Field(None, ge=1, description="VM: processor sockets.")
    cores: int | None = Field(
        None,
        ge=1,
        le=pve_limits.CONTAINER_CORES_MAX,
        description="VM: cores per socket. Container: how many of the node's cores it may use.",
    )
    type: field_types.CpuType | None = Field(
        None,
        description="VM: processor type. `host` is fastest; a named type such as"
        " `x86-64-v2-AES` allows migration between different nodes.",
    )
    flags: list[field_types.CpuFlag] | None = Field(
        None, description="VM: processor flags to add (`+aes`) or take away (`-pcid`)."
    )
    hidden: bool | None = Field(None, description="VM: hide KVM from the guest.")
    hv_vendor_id: VendorName | None = Field(
        None, description="VM: the vendor of Hyper-V that Windows sees."
    )
    affinity: Cores | None = Field(
        None,
        description="VM: the cores of the node on which the VM may run (`0-3,8`). Only root@pam"
        " can set this, not an API token.",
    )
    limit: float | None = Field(
        None,
        ge=0,
        le=pve_limits.CONTAINER_CPU_LIMIT_MAX,
        description="Limit of processor time, in cores; `0` is no limit. For a VM at most"
        f" {pve_limits.VM_CPU_LIMIT_MAX}.",
    )
    units: int | None = Field(
        None,
        ge=1,
        le=pve_limits.VM_CPU_UNITS_MAX,
        description="Weight compared with other guests on the node; PVE's default is 100.",
    )
    numa: bool | None = Field(None, description="VM: NUMA topology.")
    vcpus: int | None = Field(
        None,
        ge=1,
        description="VM: number of cores that are plugged in. See [scaling](changes.md#scaling).",
    )


class EfiDisk(ManifestModel):
    """The disk with the UEFI variables. It needs `bios: ovmf`."""

    storage: field_types.StorageRef | None = Field(None, description="Storage.")
    format: pve_limits.DiskFormat | None = Field(
        None, description="Format on file-based storage, for a new disk."
    )
    type: pve_limits.EfiType | None = Field(
        None,
        description="Type; Secure Boot requires `4m`, the default for a new disk. Can't be changed"
        " after the creation.",
    )
    pre_enrolled_keys: bool | None = Field(
        None,
        description="With the Secure Boot keys enrolled, the default in a new guest without `type`."
        " Can't be changed after the creation.",
    )


class Tpm(ManifestModel):
    """A trusted platform module."""

    storage: field_types.StorageRef | None = Field(None, description="Storage for its state.")
    version: pve_limits.TpmVersion | None = Field(
        None,
        description="Windows 11 requires `v2.0`, the default for a new TPM. Can't be changed"
        " after the creation.",
    )


class DiskLimits(OptionsModel):
    """Speed limits of a disk. Without a value there is no limit."""

    removable = keys("mbps mbpsRead mbpsWrite iops iopsRead iopsWrite")

    mbps: float | None = Field(None, gt=0, description="MB/s, reading and writing together.")
    mbps_read: float | None = Field(None, gt=0, description="MB/s when reading.")
    mbps_write: float | None = Field(None, gt=0, description="MB/s when writing.")
    iops: int | None = Field(
        None, ge=1, description="Operations per second, reading and writing together."
    )
    iops_read: int | None = Field(None, ge=1, description="Read operations per second.")
    iops_write: int | None = Field(None, ge=1, description="Write operations per second.")


class Disk(OptionsModel):
    """A disk of a VM: in a `slot`, or on a `bus` at an `index`."""

    removable = keys("aio serial limits")

    slot: field_types.DiskSlot | None = Field(
        None, description="Bus and number together: `scsi0`."
    )
    bus: pve_limits.Bus | None = Field(None, description="The bus, if there is no `slot`.")
    index: int | None = Field(None, ge=0, le=30, description="The number on the `bus`.")
    storage: field_types.StorageRef | None = Field(
        None,
        description="Storage for a new disk. Not needed for a disk that comes with the template.",
    )
    size: field_types.Size | None = Field(
        None,
        description="The size of the disk. qlop grows a smaller disk. It never shrinks a larger"
        " one, and asks you to write that size. A size below that of the template or image has no"
        " effect. Not needed for a disk that comes with the source and keeps its size.",
    )
    volume: field_types.Volume | None = Field(
        None, description="An [existing volume](changes.md#existing-volumes) instead of a new one."
    )
    host_path: field_types.HostPath | None = Field(
        None,
        description="A disk of the node instead of a volume (`/dev/disk/by-id/…`). Only"
        " root@pam can set this, not an API token.",
    )
    shared: bool | None = Field(
        None, description="The `hostPath` exists on every node, so that the VM can migrate."
    )
    format: pve_limits.DiskFormat | None = Field(
        None, description="Format on file-based storage, for a new disk."
    )
    cache: pve_limits.Cache | None = Field(None, description="Cache mode.")
    discard: bool | None = Field(None, description="Return freed space to the storage.")
    ssd: bool | None = Field(
        None, description="Present the disk as a solid-state disk (not on virtio)."
    )
    iothread: bool | None = Field(
        None,
        description="Use an I/O thread (scsi and virtio). On scsi this requires"
        " `scsiController: virtio-scsi-single`.",
    )
    backup: bool | None = Field(None, description="Include it in backups; PVE does by default.")
    read_only: bool | None = Field(None, description="Not writable (scsi and virtio).")
    replicate: bool | None = Field(None, description="Include it in storage replication.")
    aio: pve_limits.Aio | None = Field(None, description="Asynchronous I/O mode.")
    serial: field_types.SerialNumber | None = Field(None, description="Serial number of the disk.")
    limits: DiskLimits | None = Field(None, description="Speed limits.")
    persistent: bool | None = Field(
        None,
        description="Keep the disk when the guest is replaced (another `source`, another"
        " machine type): it is moved to the new guest. Not for the disk with the"
        " operating system.",
    )
    path: field_types.MountPath | None = Field(
        None,
        description="qlop mounts the disk at this path in a Linux VM: `/srv/data`. It first formats"
        " a disk that it has created empty. See [Mounting disks](changes.md#mounting-disks).",
    )
    filesystem: Literal["ext4", "xfs"] | None = Field(
        None, description="The file system for an empty disk with a `path`. The default is ext4."
    )


class RootFs(OptionsModel):
    """The root file system of a container."""

    removable = keys("acl mountOptions")

    storage: field_types.StorageRef | None = Field(
        None, description="Storage for the new file system. Not needed for a clone."
    )
    size: field_types.SizeOrZero | None = Field(
        None,
        description="The size. qlop only grows it. `0B` is no limit, on ZFS or in a directory.",
    )
    acl: bool | None = Field(None, description="Allow access control lists.")
    quota: bool | None = Field(None, description="Allow user quotas (privileged only).")
    read_only: bool | None = Field(None, description="Not writable.")
    replicate: bool | None = Field(None, description="Include it in storage replication.")
    mount_options: list[pve_limits.MountOption] | None = Field(
        None, description="Additional mount options."
    )


class MountPoint(RootFs):
    """An additional volume of a container, or a directory of its node."""

    slot: field_types.MountSlot | None = Field(
        None, description="Slot; by default `mp0` for the first of the list and so on."
    )
    path: field_types.HostPath = Field(description="Path inside the container: `/srv/data`.")
    host_path: field_types.HostPath | None = Field(
        None,
        description="A directory of the node instead of a volume. `{index}`, `{name}` and"
        " `{service}` are replaced. Only root@pam can set this, not an API token.",
    )
    volume: field_types.Volume | None = Field(
        None, description="An [existing volume](changes.md#existing-volumes) instead of a new one."
    )
    backup: bool | None = Field(
        None,
        description="Include it in backups. Without this key, a new volume is included, and an"
        " existing one stays as it is.",
    )
    shared: bool | None = Field(
        None, description="The `hostPath` exists on every node, so that the container can migrate."
    )
    persistent: bool | None = Field(
        None,
        description="Keep the volume when the container is replaced: it is moved to the new one.",
    )


_Addresses4 = Annotated[list[field_types.Address4], field_types.ONE_OR_LIST]
_Addresses6 = Annotated[list[field_types.Address6], field_types.ONE_OR_LIST]
_Macs = Annotated[list[field_types.Mac], field_types.ONE_OR_LIST]


class Network(OptionsModel):
    """A network interface. qlop sets the addresses of a VM only if it has `cloudInit`."""

    model_config = ConfigDict(
        json_schema_extra={"anyOf": [{"required": ["bridge"]}, {"required": ["slot"]}]}
    )
    removable = keys("vlan trunks rate mtu queues address gateway address6 gateway6")

    slot: field_types.NicSlot | None = Field(
        None, description="Slot; by default `net0` for the first of the list and so on."
    )
    bridge: field_types.Bridge | None = Field(
        None,
        validate_default=True,
        description="The bridge or virtual network: `vmbr0`. An entry with a `slot` may leave it"
        " out, and then takes its other keys from the inherited entry of that slot.",
    )
    model: pve_limits.NicModel | None = Field(
        None, description="VM: model of the card; `virtio` by default."
    )
    name: field_types.Interface | None = Field(
        None,
        description="Container: name of the interface; by default `eth0` for the first and so on.",
    )
    vlan: int | None = Field(
        None, ge=1, le=pve_limits.VLAN_MAX, description="VLAN tag; `none` or `0` removes it."
    )
    trunks: list[Trunk] | None = Field(
        None, description="VLANs that pass through tagged. For a VM also ranges: `[5, 10-20]`."
    )
    mac: _Macs | None = Field(
        None,
        description="MAC address, or a list with one for each guest; by default PVE chooses it.",
    )
    firewall: bool | None = Field(
        None, description="Apply the firewall rules of the guest to this interface."
    )
    rate: float | None = Field(None, gt=0, description="Speed limit in MB/s.")
    mtu: int | None = Field(
        None,
        ge=1,
        le=pve_limits.CONTAINER_MTU_MAX,
        description="The MTU. For a VM, `1` means the MTU of the bridge. For a container, the"
        f" minimum is {pve_limits.CONTAINER_MTU_MIN}.",
    )
    queues: int | None = Field(
        None, ge=0, le=pve_limits.QUEUES_MAX, description="VM: packet queues (virtio)."
    )
    link_down: bool | None = Field(None, description="Disconnect the interface.")
    address: _Addresses4 | None = Field(
        None,
        description="`dhcp` or an IPv4 address with prefix length, or a list with one per"
        " guest; `{index}` stands for the guest's number (`10.0.20.1{index}/24`). In a VM without"
        " `cloudInit`, it only tells qlop which address the VM has.",
    )
    gateway: field_types.Host | None = Field(None, description="IPv4 gateway of a fixed address.")
    address6: _Addresses6 | None = Field(
        None,
        description="`auto`, `dhcp` or an IPv6 address with prefix length, or a list with one per"
        " guest.",
    )
    gateway6: field_types.Host | None = Field(None, description="IPv6 gateway of a fixed address.")

    @field_validator("bridge")
    @classmethod
    def _need_bridge_or_slot(cls, bridge: str | None, info: ValidationInfo) -> str | None:
        if bridge is None and info.data.get("slot", "") is None:
            hint = "write it, as in bridge: vmbr0. Or write slot: net0, to inherit from that entry"
            raise PydanticCustomError("missing", "Field required", {"hint": hint})
        return bridge


class BuildNetwork(Network):
    """The network interface of a build. It inherits nothing."""

    bridge: field_types.Bridge = Field(  # type: ignore[mutable-override]  # The model is frozen.
        description="The bridge or virtual network: `vmbr0`."
    )


class Dns(OptionsModel):
    """DNS settings. VMs get them from cloud-init."""

    removable = keys("servers search")

    servers: list[field_types.Host] | None = Field(None, description="Name servers, in order.")
    search: list[field_types.DnsName] | None = Field(None, description="Search domains.")


class CloudInit(OptionsModel):
    """Settings for the first boot of a VM."""

    removable = keys("user password sshKeys type userData vendorData networkData metaData")

    storage: field_types.StorageRef | None = Field(
        None,
        description="Storage for the cloud-init drive. Not needed if the template has one."
        " The drive of an existing VM is not moved.",
    )
    slot: field_types.DiskSlot | None = Field(
        None,
        description="Slot of the drive. By default an existing drive stays where it is. A new"
        " drive gets `scsi30` if the VM has q35 or OVMF and does not run Windows. Other VMs get"
        " `ide2`. If the slot is in use, qlop chooses the next free one.",
    )
    user: field_types.UserName | None = Field(None, description="User that gets the keys.")
    password: Password | None = Field(None, description="Password of this user, from a secret.")
    ssh_keys: list[field_types.SshKey] | None = Field(
        None, description="Public keys, one line each."
    )
    upgrade: bool | None = Field(
        None,
        description="Upgrade packages whenever cloud-init sets the VM up. By default, only a new"
        " VM does so: qlop turns it off with a later [change](changes.md#addresses-and-cloud-init).",
    )
    type: pve_limits.CloudInitType | None = Field(None, description="The format of the drive.")
    user_data: ServiceUserData | None = Field(
        None,
        description="[Text for the first boot](templates.md#user-data), or its file in"
        " `provision/`. You can also name a snippet (`local:snippets/user.yaml`), which"
        " replaces all user data that PVE would write. In the name of the snippet, `{index}`,"
        " `{name}` and `{service}` are replaced.",
    )
    vendor_data: field_types.Volume | None = Field(
        None, description="A snippet with additional data (`local:snippets/vendor.yaml`)."
    )
    network_data: field_types.Volume | None = Field(
        None, description="A snippet that replaces the network configuration."
    )
    meta_data: field_types.Volume | None = Field(
        None, description="A snippet that replaces the instance metadata."
    )


class Features(OptionsModel):
    """Additional features of a container. Only root@pam can set them, except `nesting`."""

    removable = keys("mount")

    nesting: bool | None = Field(
        None, description="Allow nested containers (systemd needs it too)."
    )
    keyctl: bool | None = Field(None, description="Allow the keyctl() system call, for Docker.")
    fuse: bool | None = Field(None, description="FUSE file systems.")
    mknod: bool | None = Field(None, description="Device nodes.")
    force_rw_sys: bool | None = Field(None, description="A writable /sys.")
    mount: list[field_types.FileSystem] | None = Field(
        None, description="File system types that may be mounted (`nfs`)."
    )


def _entrypoint(value: object) -> str:
    """Return a command line for LXC, which knows quotes only around whole words, and no escapes."""
    if isinstance(value, list) and all(isinstance(word, str) for word in value):
        value = " ".join(map(_quoted, value))
    if not isinstance(value, str) or not re.fullmatch(r"[ -~]+", value.strip()):
        message = "expected a command on one line, in ASCII"
        raise invalid_value("malformed", message, "pass other text in container.env")
    if not re.fullmatch(r"""[^ "']+( +([^ "']+|"[^"]*"|'[^']*'))*""", value.strip()):
        message = "LXC accepts quotes only around a whole argument, with no equal quote inside"
        raise invalid_value("malformed", message, 'write it like app "--name=a b"')
    return value.strip()


def _quoted(word: str) -> str:
    if "'" in word and '"' in word:
        message = "LXC can't pass an argument with both kinds of quotes"
        raise invalid_value("malformed", message, "use only one kind")
    quote = "" if re.fullmatch(r"""[^ "']+""", word) else '"' if "'" in word else "'"
    return f"{quote}{word}{quote}"


Entrypoint = Annotated[str, field_types.Formatted(_entrypoint, (("type", ("string", "array")),))]


class Container(OptionsModel):
    """Settings that only containers have."""

    removable = keys("features timezone")

    unprivileged: bool | None = Field(
        None,
        description="Run unprivileged, with mapped user ids; PVE does by default. Can't be"
        " changed after the creation.",
    )
    features: Features | None = Field(None, description="Additional privileges.")
    ssh_keys: list[field_types.SshKey] | None = Field(
        None,
        description="Public keys for root, written at creation. PVE never shows them again,"
        " so qlop does not update them.",
    )
    password: SecretUse | None = Field(
        None,
        description="Password of root, from a secret, with at least 5 characters. PVE writes it"
        " only at creation from an archive.",
    )
    arch: pve_limits.Architecture | None = Field(
        None, description="Architecture of the archive. Can't be changed after the creation."
    )
    devices: list[ContainerDevice] | None = Field(
        None,
        description="The [device files](changes.md#devices) of the node that the container"
        " gets. qlop removes those that are not in this list.",
    )
    lxc: list[LxcLine] | None = Field(
        None,
        description="Raw lines of the LXC configuration, such as `lxc.idmap = u 0 100000"
        " 65536`. Lines that are not in this list are removed. Only root@pam can set these, not"
        " an API token.",
    )
    timezone: field_types.TimeZone | None = Field(None, description="`Asia/Jakarta`, or `host`.")
    console: bool | None = Field(None, description="Attach a console.")
    console_mode: pve_limits.ConsoleMode | None = Field(
        None, description="What the console shows."
    )
    tty: int | None = Field(
        None, ge=0, le=pve_limits.CONTAINER_TTY_MAX, description="Number of terminals."
    )
    env: dict[str, VariableField] | None = Field(
        None,
        description="Environment variables, in addition to those of the image: `NAME: text` or"
        " `NAME: {secret: db}`. If you override a variable, qlop saves its old value in the"
        " variable `QLOP_ORIGINAL_NAME`, even if that value is a password. You may delete that"
        " copy. If you remove a variable from this mapping, it gets its old value again, or is"
        " removed if it had none. To remove the last variable, write `{}`. A rollback keeps the"
        " new value of a secret. Needs PVE 9.1.",
    )
    entrypoint: Entrypoint | None = Field(
        None,
        description="The whole command of the first process, as text or a list. It replaces both"
        " `ENTRYPOINT` and `CMD` of the image, and no shell reads it. Needs PVE 9.1.",
    )


class Agent(ManifestModel):
    """The QEMU guest agent. `agent: true` is short for `agent: {enabled: true}`."""

    enabled: bool | None = Field(
        None, description="The agent is installed in the VM, and PVE uses it; `true` by default."
    )
    type: Literal["virtio", "isa"] | None = Field(None, description="Type of the connection.")
    trim: bool | None = Field(
        None, description="Trim the file systems after a clone or a migration."
    )
    freeze: bool | None = Field(
        None, description="Freeze the file systems for backups; PVE does by default."
    )


AgentField = Annotated[Agent, field_types.Shorthand("enabled", bool)]


class DisplayPart(OptionsModel):
    """The graphics card."""

    removable = keys("memory")

    type: pve_limits.Display | None = Field(
        None, description="Type of the card; `serial0` for cloud images, which log there."
    )
    memory: field_types.Size | None = Field(None, description="Video memory, 4MiB to 512MiB.")


class Rng(ManifestModel):
    """A source of randomness."""

    source: pve_limits.RngSource | None = Field(None, description="Source on the node. Required.")
    max_bytes: int | None = Field(None, ge=0, description="Bytes in each period; `0`: no limit.")
    period: field_types.Span | None = Field(None, description="The period; PVE's default is 1s.")


class Watchdog(ManifestModel):
    """A watchdog device, which acts when the guest stops responding."""

    model: pve_limits.WatchdogModel | None = Field(None, description="Model of the device.")
    action: pve_limits.WatchdogAction | None = Field(
        None, description="Action when the guest stops responding."
    )
