"""Convert the Template documents, and the short names that services use without one."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from hashlib import sha256

from qlop.manifest.checks.images import check_download
from qlop.manifest.convert.source import Sources, download_of
from qlop.manifest.convert_service import Converted, convert_service
from qlop.manifest.generated.service_files import Site, origins_of
from qlop.manifest.inherit import merge
from qlop.manifest.inherit.resolve import Resolved
from qlop.manifest.schema import suggestions
from qlop.manifest.schema.documents import Template, zone_of
from qlop.manifest.schema.features.templates import TemplateSpec
from qlop.manifest.schema.guest.images import CLOUD_IMAGES, Download
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.schema.validate import Entry, error
from qlop.manifest.yaml.positions import Yaml
from qlop.model.desired.features.images import Content
from qlop.model.desired.manifest_files import SourceFile
from qlop.model.desired.schedule import parse_schedule
from qlop.model.desired.state import CloneSource, DesiredGuest, DesiredTemplate
from qlop.model.finding import Finding
from qlop.model.guest.guest import GuestKind

NAME_CHARS_MAX = 50
"""The names of its VMs are longer, and a host name has at most 63 characters."""

_DEFAULTS: Mapping[str, Yaml] = {
    "type": "vm",
    "osType": "l26",
    "memory": "1GiB",
    "cpu": {"cores": 2, "type": "x86-64-v2-AES"},
    "scsiController": "virtio-scsi-single",
    "serialPorts": ["socket"],  # Without it, cloud images can panic after their disk has grown.
    "agent": {"enabled": True},
    "bootOrder": ["scsi0"],
}
_OWN_KEYS = frozenset({"image", "storage", "size", "packages", "userData", "renew"})
"""The other keys of a Template mean the same as in a service."""
_NOT_IN_DIGEST = frozenset({"networks", "dns", "renew", "provision"})
"""Keys that need no new version. ``provision`` counts with its own digest."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ConvertedTemplates:
    """The templates by name, and the findings about them."""

    templates: Mapping[str, DesiredTemplate]
    findings: tuple[Finding, ...]
    digest: bytes


def convert_templates(
    site: Site, sources: Sources, for_guests: Mapping[str, SourceFile]
) -> ConvertedTemplates:
    """Return all templates that qlop builds."""
    users = _users(site.services.values())
    found: dict[str, DesiredTemplate] = {}
    findings = [*_check_users(site, sources)]
    digest = b""
    for entry, lender in _declarations(site, sources, users):
        spec = TemplateSpec.model_validate(entry.spec)
        if errors := [*_check(entry, spec, site)]:
            findings += errors
            continue
        resolved = _as_service(entry, spec, site)
        built = convert_service(
            resolved, site.cluster, (), site.secrets, for_guests, sources=sources
        )
        findings += () if lender is not None else built.findings
        if built.guests:
            template = _template(spec, built, zone_of(site.cluster), is_implied=bool(lender))
            found[entry.name] = replace(
                template,
                users=tuple(users.get(entry.name, {}).values()),
                lender=lender.replica if lender is not None else None,
            )
            digest += built.digest + f"{template.digest}{spec.renew}".encode()
    return ConvertedTemplates(templates=found, findings=tuple(findings), digest=digest)


def _users(services: Iterable[Converted]) -> dict[str, dict[object, DesiredGuest]]:
    found: dict[str, dict[object, DesiredGuest]] = {}
    for guest in (converted.guests[0] for converted in services if converted.guests):
        if isinstance(guest.source, CloneSource) and guest.source.is_built:
            same = (guest.source, guest.placement.allowed)
            found.setdefault(str(guest.source.template), {}).setdefault(same, guest)
    return found


def _declarations(
    site: Site, sources: Sources, users: Mapping[str, Mapping[object, DesiredGuest]]
) -> Iterator[tuple[Entry, DesiredGuest | None]]:
    """Yield each Template. For a short name, yield one with the guest from which it follows."""
    yield from ((one, None) for one in site.entries if one.kind == "Template" and one.valid)
    for name in sorted(users.keys() - sources.templates):
        guest = next(iter(users[name].values()))
        spec: dict[str, Yaml] = {
            "image": name,
            "storage": guest.source.storage if isinstance(guest.source, CloneSource) else None,
            "networks": [{"bridge": guest.nics[0].properties["bridge"]}],
        }
        entry = site.services[guest.service].origins.entry
        yield replace(entry, kind=Template.__name__, name=name, guest=spec), guest


def _check_users(site: Site, sources: Sources) -> Iterator[Finding]:
    for converted in site.services.values():
        is_container = converted.guests and converted.guests[0].kind is GuestKind.CONTAINER
        if is_container and str(converted.template) in sources.templates:
            message = f"Template {converted.template} is a VM, so a container can't use it"
            hint = "write type: vm, or source: {archive: debian-13}"
            yield converted.origins.error(("source",), "contradiction", message, hint)


def _check(entry: Entry, spec: TemplateSpec, site: Site) -> Iterator[Finding]:
    origins = origins_of(entry)
    if len(entry.name) > NAME_CHARS_MAX:
        message = f"the name of a Template has at most {NAME_CHARS_MAX} characters"
        yield error(entry.document, ("metadata", "name"), "name-too-long", message, "shorten it")
    if isinstance(spec.image, Download):
        yield from check_download(origins, ("image",), Content.DISK, spec.image)
    known = site.cluster.storages if site.cluster is not None else None
    if known is not None and spec.storage not in known:
        hint = suggestions.did_you_mean(spec.storage, known, f"known: {', '.join(known)}")
        message = f"the cluster has no storage {spec.storage}"
        yield origins.error(("storage",), "unknown-storage", message, hint)
    if spec.provision is not None and spec.provision.via == "ssh":
        message = "qlop reaches the VM of a Template only through the guest agent"
        yield origins.error(("provision", "via"), "contradiction", message, "remove via")
    for position, check in enumerate(spec.health or ()):
        if check.heal is not None:
            message = "the clones that test a Template are not healed"
            path = ("health", position, "heal")
            yield origins.error(path, "contradiction", message, "remove heal")


def _as_service(entry: Entry, spec: TemplateSpec, site: Site) -> Resolved:
    """Return the VM of the build as a service. It inherits only ``dns``."""
    written = entry.spec
    is_short = isinstance(spec.image, str) and spec.image in CLOUD_IMAGES
    own: dict[str, Yaml] = {
        **{key: value for key, value in written.items() if key not in _OWN_KEYS},
        "source": {"image": written["image"]},
        "disks": [
            {
                "slot": "scsi0",
                "storage": spec.storage,
                "size": written.get("size") or "4GiB",
                "discard": True,
            }
        ],
        "cloudInit": {"slot": "scsi30"},  # Some cloud kernels have no driver for other buses.
    }
    if is_short:
        download = download_of(str(spec.image))
        own["source"] = {"image": {"url": download.url, "checksum": download.checksum}}
    service = ServiceSpec.model_validate(merge.overlay(_DEFAULTS, own))
    defaults = site.cluster.defaults if site.cluster is not None else None
    (network,) = spec.networks
    if not network.address and not network.address6:
        network = network.model_copy(update={"address": ["dhcp"]})
    dns = spec.dns or (defaults.dns if defaults is not None else None)
    service = service.model_copy(update={"networks": [network], **({"dns": dns} if dns else {})})
    return Resolved(origins=origins_of(entry), spec=service, findings=())


def _template(
    spec: TemplateSpec, built: Converted, zone: str, *, is_implied: bool
) -> DesiredTemplate:
    """Return a template. That of a short name is not built again for another service's storage."""
    provision, left_out = built.service.provision, {*_NOT_IN_DIGEST}
    left_out |= {"storage"} if is_implied else set()
    content = spec.model_dump_json(exclude_none=True, exclude_unset=True, exclude=left_out)
    return DesiredTemplate(
        name=built.service.name,
        digest=sha256(f"{content}{provision and provision.digest}".encode()).hexdigest()[:8],
        guest=built.guests[0],
        service=built.service,
        packages=tuple(spec.packages or ()),
        user_data=spec.user_data or "",
        renew=parse_schedule(spec.renew, zone) if spec.renew else None,
    )
