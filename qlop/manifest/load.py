"""Load manifests: files in, desired state and findings out."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from hashlib import sha256

from qlop.manifest import crosscheck, written
from qlop.manifest.convert.converted import Converted
from qlop.manifest.convert.source import Sources
from qlop.manifest.convert_cluster import check_cluster, convert_cluster, image_storage
from qlop.manifest.convert_service import convert_service
from qlop.manifest.features import firewall
from qlop.manifest.features.dumps import ConvertedDumps, convert_dumps
from qlop.manifest.features.restore_tests import ConvertedTests, convert_restore_tests
from qlop.manifest.features.software import is_for_guests
from qlop.manifest.features.templates import ConvertedTemplates, convert_templates, with_following
from qlop.manifest.generated import kinds
from qlop.manifest.generated.balancer.checks import check_references
from qlop.manifest.generated.service_files import Site
from qlop.manifest.inherit.resolve import Resolver
from qlop.manifest.schema.documents import Cluster, ClusterSpec, zone_of
from qlop.manifest.schema.validate import Entry, check_document
from qlop.manifest.yaml.document import invisible_cause, parse_file, with_normal_spaces
from qlop.model.desired.manifest_files import SourceFile, SourceTree, digest_of
from qlop.model.desired.state import Desired, DesiredCluster, FileSource
from qlop.model.formats.stored_text import stored_text
from qlop.model.ids import Revision
from qlop.model.messages.finding import Finding, Origin, Severity
from qlop.model.secrets.secret import name_of_file
from qlop.model.value_class import value_class

MAX_VALUES = 2_000_000
"""Values in all manifests, with expanded aliases: twice as many as 10,000 services need."""

MAX_GUESTS = 15_000
"""Guests of all services. qlop is tested with 10,000."""

MAX_FINDINGS = 1_000
"""Findings reported at once. If there are more, most of them have the same cause."""

_REVISION_DIGITS = 16
"""Hexadecimal digits of a revision. With so many, two revisions are never equal by chance."""


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class CheckedFile:
    """A file with its documents, and the findings that don't depend on other files."""

    digest: bytes
    entries: tuple[Entry, ...]
    findings: tuple[Finding, ...]
    is_whole: bool = True
    """False if an error may hide a document."""


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class Memory:
    """The results for single files and services, to load unchanged ones faster the next time."""

    files: Mapping[str, CheckedFile] = field(default_factory=dict)
    services: Mapping[str, Converted] = field(default_factory=dict)
    secrets: Mapping[str, bytes] = field(default_factory=dict)
    for_guests: Mapping[str, SourceFile] = field(default_factory=dict)
    """Playbooks, scripts and their files, by path."""
    sources: Sources = field(default_factory=Sources)
    tree_findings: tuple[Finding, ...] | None = None
    """The findings of the ``SourceTree``. None if loading stopped early."""


@value_class
class Loaded:
    """The result of loading manifests.

    ``desired`` is None if any finding is an error. ``findings`` has the findings of all files,
    sorted by file, line and column.
    """

    desired: Desired | None
    findings: tuple[Finding, ...]
    memory: Memory = field(default_factory=Memory, repr=False, compare=False)
    zone: str | None = field(default=None, compare=False)
    """The time zone of the site, if the Cluster is valid. Other manifests may have errors."""


def load(tree: SourceTree, before: Loaded | None = None) -> Loaded:
    """Return the desired state of the manifests in ``tree``. Never raises.

    ``before`` is an earlier result. It makes loading faster, because unchanged files and services
    are not converted again. The result is the same without it.
    """
    memory = before.memory if before is not None else Memory()
    files, excess = _check_files(tree.files, memory)
    if excess is not None:
        return Loaded(desired=None, findings=(*tree.findings, excess), memory=Memory(files=files))
    if before is not None and files == memory.files and tree.findings == memory.tree_findings:
        return before
    entries = [entry for file in files.values() for entry in file.entries]
    entries += kinds.service_entries(entries)
    findings = [*tree.findings, *(found for file in files.values() for found in file.findings)]
    findings.extend(crosscheck.check_names(entries))
    clusters = [entry for entry in entries if entry.kind == "Cluster"]
    was_read = all(finding.severity is not Severity.ERROR for finding in tree.findings)
    was_read = was_read and all(file.is_whole for file in files.values())
    findings.extend(crosscheck.check_one_cluster(clusters, needed=was_read))
    cluster = clusters[0] if clusters and clusters[0].valid else None
    spec = None if cluster is None else Cluster.model_validate(cluster.document.data).spec
    known = frozenset(entry.name for entry in entries if entry.kind == "Service")
    if cluster is not None and spec is not None:
        findings.extend(check_cluster(cluster, spec))
        findings.extend(crosscheck.check_pruned_services(cluster, spec, known))
    secrets = _secrets(tree, memory)
    memory = _with_sources(_with_files_for_guests(tree, memory), entries, cluster, spec)
    plain = _services(entries, cluster, spec, memory, secrets)
    site = Site(cluster=spec, entries=entries, services=plain, secrets=secrets)
    services = firewall.with_addresses(replace(site, services=kinds.add_generated_files(site)))
    findings.extend(firewall.check_probes(site, known - services.keys()))
    if sum(len(converted.guests) for converted in services.values()) > MAX_GUESTS:
        findings.append(_too_much(f"more than {MAX_GUESTS} guests in all manifests"))
    for converted in services.values():
        findings.extend(converted.findings)
    findings.extend(crosscheck.check_services(list(services.values()), known))
    findings.extend(check_references(entries, services.values()))
    tests = convert_restore_tests(entries, spec, known, zone_of(spec))
    findings.extend(tests.findings)
    dumps = convert_dumps(entries, services, known, zone_of(spec))
    findings.extend(dumps.findings)
    templates = convert_templates(site, memory.sources, memory.for_guests, convert_service)
    findings.extend(templates.findings)
    ordered = _shortened(sorted(findings, key=_sort_key))
    is_valid = all(finding.severity is not Severity.ERROR for finding in ordered)
    desired = None
    if is_valid and cluster is not None and spec is not None:
        desired = _desired(
            convert_cluster(cluster, spec),
            spec,
            services,
            tests,
            dumps,
            templates=templates,
            secrets=secrets,
        )
        named = (path for path in files if path in memory.for_guests or name_of_file(path))
        digests = {path: files[path].digest for path in named}
        desired = replace(desired, documents=written.documents(entries), files=digests)
    memory = replace(
        memory, files=files, services=plain, secrets=secrets, tree_findings=tree.findings
    )
    zone = None if spec is None else zone_of(spec)
    return Loaded(desired=desired, findings=ordered, memory=memory, zone=zone)


def _check_files(
    files: Iterable[SourceFile], memory: Memory
) -> tuple[dict[str, CheckedFile], Finding | None]:
    """Return the checked files, and a finding if they have too many values."""
    found: dict[str, CheckedFile] = {}
    values = 0
    for file in sorted(files, key=lambda file: file.path):
        checked = found[file.path] = _check_file(file, memory.files.get(file.path))
        values += sum(len(entry.document.marks) for entry in checked.entries)
        if values > MAX_VALUES:
            message = f"more than {MAX_VALUES} values in all manifests, aliases expanded"
            return found, _too_much(message)
    return found, None


def _too_much(message: str) -> Finding:
    return Finding.error(
        "manifests-too-large",
        message,
        hint="remove files that are not manifests; use Profiles instead of aliases",
    )


def _shortened(findings: list[Finding]) -> tuple[Finding, ...]:
    """Return the first findings. If there are too many, only errors are kept."""
    if len(findings) <= MAX_FINDINGS:
        return tuple(findings)
    errors = [finding for finding in findings if finding.severity is Severity.ERROR]
    kept = (errors or findings)[:MAX_FINDINGS]
    more = f"{len(findings) - len(kept)} more findings are not shown"
    return (*kept, Finding.warning("too-many-findings", more))


def _check_file(file: SourceFile, known: CheckedFile | None) -> CheckedFile:
    if known is not None and known.digest == digest_of(file):
        return known
    if name_of_file(file.path) is not None or is_for_guests(file):
        return CheckedFile(digest=digest_of(file), entries=(), findings=())
    checked = _check_documents(file)
    if (normal := with_normal_spaces(file, checked.findings)) is not None:
        other = _check_documents(normal)
        if (cause := invisible_cause(file, checked.findings, other.findings)) is not None:
            return replace(other, digest=checked.digest, findings=(cause, *other.findings))
    return checked


def _check_documents(file: SourceFile) -> CheckedFile:
    parsed = parse_file(file)
    entries: list[Entry] = []
    findings = list(parsed.findings)
    is_whole = not findings
    for document in parsed.documents:
        entry, found = check_document(document)
        findings.extend(found)
        if entry is not None:
            entries.append(entry)
        elif any(finding.severity is Severity.ERROR for finding in found):
            is_whole = False
    return CheckedFile(
        digest=parsed.digest, entries=tuple(entries), findings=tuple(findings), is_whole=is_whole
    )


def _secrets(tree: SourceTree, memory: Memory) -> Mapping[str, bytes]:
    """Return the encrypted files by name: the same object as before if none has changed."""
    found = {name: file.content for file in tree.files if (name := name_of_file(file.path))}
    return memory.secrets if found == memory.secrets else found


def _with_files_for_guests(tree: SourceTree, memory: Memory) -> Memory:
    found = {file.path: file for file in tree.files if is_for_guests(file)}
    return memory if found == memory.for_guests else replace(memory, for_guests=found)


def _with_sources(
    memory: Memory, entries: Iterable[Entry], cluster: Entry | None, spec: ClusterSpec | None
) -> Memory:
    found = Sources(
        cluster=cluster.name if cluster is not None else "",
        storage=image_storage(spec),
        templates=frozenset(entry.name for entry in entries if entry.kind == "Template"),
    )
    return memory if found == memory.sources else replace(memory, sources=found)


def _services(
    entries: Iterable[Entry],
    cluster: Entry | None,
    spec: ClusterSpec | None,
    memory: Memory,
    secrets: Mapping[str, bytes],
) -> dict[str, Converted]:
    """Return the valid services by name. If a name is there twice, the first one counts."""
    profiles: dict[str, Entry] = {}
    candidates: dict[str, Entry] = {}
    for entry in entries:
        if entry.kind == "Profile":
            profiles.setdefault(entry.name, entry)
        elif entry.kind == "Service":
            candidates.setdefault(entry.name, entry)
    resolver = Resolver(cluster, profiles)
    found: dict[str, Converted] = {}
    guests = 0
    for name in sorted(candidates):
        entry = candidates[name]
        if not entry.valid:
            continue
        inputs = (*resolver.inputs(entry), secrets, memory.for_guests, memory.sources)
        known = memory.services.get(name)
        if known is not None and _are_same_objects(known.inputs, inputs):
            found[name] = known
        else:
            resolved = resolver.resolve(entry)
            converted = convert_service(
                resolved, spec, inputs, secrets, memory.for_guests, sources=memory.sources
            )
            found[name] = with_following(converted, resolved.spec, spec, memory.sources.templates)
        guests += len(found[name].guests)
        if guests > MAX_GUESTS:
            break  # ``load`` reports this.
    return found


def _are_same_objects(one: tuple[object, ...], other: tuple[object, ...]) -> bool:
    return len(one) == len(other) and all(a is b for a, b in zip(one, other, strict=True))


def _sort_key(finding: Finding) -> tuple[Origin, str, str, str]:
    origin = finding.origin or Origin(file="", line=0, column=0)
    return origin, finding.code, finding.field, finding.text


def _desired(
    cluster: DesiredCluster,
    spec: ClusterSpec,
    services: Mapping[str, Converted],
    tests: ConvertedTests,
    dumps: ConvertedDumps,
    *,
    templates: ConvertedTemplates,
    secrets: Mapping[str, bytes],
) -> Desired:
    digest = sha256(cluster.name.encode())
    digest.update(spec.model_dump_json(exclude_none=True, exclude={"defaults"}).encode())
    for converted in services.values():
        digest.update(converted.digest)
    digest.update(tests.digest)
    digest.update(dumps.digest)
    digest.update(templates.digest)
    for secret in sorted(secrets.items()):
        digest.update(stored_text(secret).encode())
    sources = (
        *(guest.source for converted in services.values() for guest in converted.guests[:1]),
        *(template.guest.source for template in templates.templates.values()),
    )
    return Desired(
        revision=Revision(digest.hexdigest()[:_REVISION_DIGITS]),
        cluster=cluster,
        services={converted.service.name: converted.service for converted in services.values()},
        guests={
            guest.name: guest for converted in services.values() for guest in converted.guests
        },
        restore_tests=tests.tests,
        dumps=dumps.dumps,
        secrets=secrets,
        templates=templates.templates,
        images=frozenset(
            one.volume for one in sources if isinstance(one, FileSource) and one.image
        ),
    )
