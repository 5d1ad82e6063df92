"""Check that the user data of a service can run."""

from collections.abc import Iterator, Mapping

from qlop.manifest.convert import user_data
from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema import suggestions
from qlop.manifest.schema.guest.user_data import is_path, problems
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.yaml.positions import Path
from qlop.model.desired.manifest_files import SourceFile
from qlop.model.finding import Finding

_AT: Path = ("cloudInit", "userData")


def check_user_data(
    origins: ValueOrigins, spec: ServiceSpec, files: Mapping[str, SourceFile]
) -> Iterator[Finding]:
    """Yield the errors of user data that is not a snippet. ``files`` are those for guests."""
    value, source = user_data.declared(spec), spec.source
    if not value or source is None:
        return
    if is_path(value) and value not in files:
        otherwise = "the path is relative to the directory of the manifests"
        hint = suggestions.did_you_mean(value, files, otherwise)
        yield origins.error(_AT, "missing", f"{value} was not found", hint)
    elif is_path(value):
        for code, message, hint in problems(user_data.text(spec, files)):
            yield origins.error(_AT, code, f"{value}: {message}", hint)
    if source.clone is None and source.image is None:
        message = "userData runs only in a VM from source.clone or source.image"
        report = origins.warning if source.existing or source.backup else origins.error
        yield report(_AT, "no-effect", message, "remove it, or use provision")
    elif (spec.os_type or "").startswith("w"):
        message = "userData as text needs cloud-init, which Windows does not have"
        yield origins.error(_AT, "contradiction", message, "use a snippet")
    addresses = [one for nic in spec.networks or () for one in nic.address or ()]
    if addresses and "dhcp" not in addresses and not (spec.dns and spec.dns.servers):
        message = "userData runs without the name servers of the node, so downloads may fail"
        yield origins.warning(_AT, "missing", message, "add dns: {servers: [ADDRESS]}")
