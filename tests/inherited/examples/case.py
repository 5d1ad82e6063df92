"""Describe how an example is tried, and what the manual tells its reader to add."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from pvesim.cluster_spec import ClusterSpec, GuestSpec, StorageSpec
from pvesim.http import tls
from tests.inherited.examples import manual
from tests.inherited.examples.bench import Bench

Step = Callable[[Bench], object]
Change = Callable[[ClusterSpec], ClusterSpec]


@dataclass(frozen=True, slots=True, kw_only=True)
class Need:
    """What an example needs besides itself. The text beside the example must have ``words``."""

    words: str
    site: Change | None = None
    settings: str = ""
    before: Step | None = None
    """Done before the example is added. It stays when the example is removed."""
    with_it: Step | None = None
    """Edits that go into the commit of the example."""
    after: Step | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    """One example, or several that the manual joins."""

    examples: Mapping[str, str]
    """The manifest into which each example goes. Empty for whole documents."""
    guests: tuple[str, ...] = ()
    site: tuple[Change, ...] = ()
    """Gives the site the names and hardware that the example speaks of."""
    needs: tuple[Need, ...] = ()
    act: Step | None = None
    """What must happen to show the effect, such as a crash."""
    effect: Step
    """Reads pvesim. It is false before the example, unless the case has ``act``."""
    interrupts: tuple[str, ...] = ()
    """The adopted guests that may be stopped or rebooted."""
    approves: bool = False
    after_removal: Step | None = None
    leaves: str = ""
    """What the status says after the removal, if qlop can't take the effect back."""

    @property
    def name(self) -> str:
        return [*self.examples][-1]


PRIVILEGES = Need(words="`qlop doctor`", after=Bench.grant_as_printed)
"""The privileges that ``qlop doctor`` asks for."""


def secret(name: str, words: str = "secret", value: bytes = b"correct horse") -> Need:
    def store(bench: Bench) -> None:
        bench.allow_secrets()
        bench.store_secret(name, value)

    return Need(words=words, with_it=store)


def local_secret(name: str, words: str) -> Need:
    return Need(words=words, with_it=lambda bench: bench.store_local_secret(name, "s3cr3t"))


def certificate(name: str, host: str) -> Need:
    made = tls.self_signed([host], [], not_before=datetime(2026, 1, 1, tzinfo=UTC))
    return secret(name, "PEM file", made.certificate_pem + made.key_pem)


def key(words: str, into: str, text: str) -> Need:
    """Return more keys that go into the commit of the example."""
    return Need(words=words, with_it=lambda bench: bench.paste(text, into))


def example(words: str, name: str, into: str = "") -> Need:
    """Return another example that goes into the commit of this one."""
    return Need(words=words, with_it=lambda bench: bench.paste(manual.text_of(name), into))


def new_service(words: str, name: str, spec: str) -> Need:
    """Return the rest of a new service, for an example that has only some of its keys."""
    return Need(words=words, before=lambda bench: bench.paste(service(name, spec)))


def created(words: str, name: str, spec: str, *guests: str) -> Need:
    """Return a service whose guests qlop has created before."""

    def create(bench: Bench) -> None:
        bench.edit("", service(name, spec))
        bench.wait_until(lambda: all(map(bench.running, guests or [name])))

    return Need(words=words, before=create)


def service(name: str, spec: str) -> str:
    return f"{{apiVersion: qlop/v1, kind: Service, metadata: {{name: {name}}}, spec: {{{spec}}}}}"


def with_options(guest_name: str, /, **options: str) -> Change:
    """Return a change of a VM in PVE before the import. The option ``name`` renames it."""

    def change(spec: ClusterSpec) -> ClusterSpec:
        guests = [
            replace(guest, config={**guest.config, **options})
            if guest.config.get("name") == guest_name
            else guest
            for guest in spec.guests
        ]
        return replace(spec, guests=tuple(guests))

    return change


def with_more(**parts: object) -> Change:
    """Return a site with one more entry in these lists: ``with_more(volumes=VolumeSpec(…))``."""

    def change(spec: ClusterSpec) -> ClusterSpec:
        return replace(spec, **{key: (*getattr(spec, key), new) for key, new in parts.items()})

    return change


LOCAL_ZFS = with_more(
    storages=StorageSpec(
        name="local-zfs", type="zfspool", content=("images", "rootdir"), options={"pool": "rpool"}
    )
)


def _with_test_network(spec: ClusterSpec) -> ClusterSpec:
    first, *others = spec.nodes
    first = replace(first, bridges=("vmbr0", "vmbr9"), isolated=("vmbr9",))
    options = {"name": "runner", "memory": "1024", "cores": "2", "agent": "1", "onboot": "1"}
    options |= {"scsi0": "local-lvm:8", "net0": "virtio,bridge=vmbr9"}
    runner = GuestSpec(vmid=800, node=first.name, running=True, config=options)
    nightly = spec.backup_jobs["backup-nightly"]
    jobs = {"backup-nightly": {**nightly, "vmid": f"{nightly['vmid']},{runner.vmid}"}}
    return replace(spec, nodes=(first, *others), guests=(*spec.guests, runner), backup_jobs=jobs)


RUNNER = Need(words="create the runner", site=_with_test_network)
TEST_NETWORK = replace(
    example("test network", "restore-tests.md#the-test-network", "cluster"),
    site=_with_test_network,
)
