"""Check that the user data of a service or a Template can run."""

from collections.abc import Iterator, Mapping

from qlop.manifest.convert import user_data
from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema import suggestions
from qlop.manifest.schema.guest.user_data import TOO_LARGE, is_path, problems
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.yaml.positions import Path
from qlop.model.desired.manifest_files import MAX_FILE_BYTES, SourceFile
from qlop.model.messages.finding import Finding

_AT: Path = ("cloudInit", "userData")


def check_user_data(
    origins: ValueOrigins, spec: ServiceSpec, files: Mapping[str, SourceFile]
) -> Iterator[Finding]:
    """Yield the errors of user data that is not a snippet. ``files`` are those for guests."""
    value, source = user_data.declared(spec), spec.source
    if not value or source is None:
        return
    yield from check_text(origins, value, files, is_template=False)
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


def check_text(
    origins: ValueOrigins, value: str | None, files: Mapping[str, SourceFile], *, is_template: bool
) -> Iterator[Finding]:
    """Yield the errors and warnings for a text, or for the file that ``value`` names."""
    at = ("userData",) if is_template else _AT
    if not value:
        return
    if is_path(value) and value not in files:
        otherwise = "the path is relative to the directory of the manifests"
        hint = suggestions.did_you_mean(value, files, otherwise)
        yield origins.error(at, "missing", f"{value} was not found", hint)
        return
    is_unread = is_path(value) and files[value].size_bytes > MAX_FILE_BYTES
    text, prefix = user_data.text_of(value, files), f"{value}: " if is_path(value) else ""
    text_problems = [TOO_LARGE] if is_unread else problems(text, is_template=is_template)
    for problem in text_problems:
        report = origins.error if problem.is_error else origins.warning
        yield report(at, problem.code, prefix + problem.message, problem.hint)
