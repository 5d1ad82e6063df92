"""Check that the cluster can take the files that qlop fetches."""

import contextlib
from collections.abc import Iterator

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.adapters.pve.parsers import parse
from qlop.adapters.pve.reads import api_reads
from qlop.adapters.settings.settings import Settings
from qlop.cli.doctor import token
from qlop.model.cluster.privileges import Feature
from qlop.model.desired.state import Desired, FileSource
from qlop.model.guest.source_file import DEFAULT_STORAGE, OCI, Content
from qlop.model.messages.check_result import CheckResult, Outcome, failure, passed, skipped
from qlop.model.observed.state import Observed
from qlop.model.reading import Unknown

FEATURES = frozenset({Feature.IMAGES, Feature.AGENT, Feature.AGENT_COMMANDS})
"""What a token needs to fetch images and to build templates."""


def check(
    desired: Desired, observed: Observed, version: tuple[int, ...]
) -> tuple[CheckResult, ...]:
    """Return the results for the version and the storage; none if no file is fetched."""
    guests = (*desired.guests.values(), *(one.guest for one in desired.templates.values()))
    files = {one.source.image for one in guests if isinstance(one.source, FileSource)}
    contents = {file.content for file in files if file is not None}
    if desired.templates:
        contents.add(Content.ISO)  # The CD for cloud-init.
    if not contents:
        return ()
    found = [*_results(desired.cluster.image_storage, contents, observed, version)]
    if version < (9, 1) and any(file is not None and file.url.startswith(OCI) for file in files):
        message = "An API token can fetch an OCI image only with PVE 9.1 or newer."
        found.append(failure(message, "Upgrade PVE, or use a container archive."))
    return tuple(found)


async def problems(
    settings: Settings,
    desired: Desired | None,
    features: frozenset[Feature] | None = None,
    observed: Observed | None = None,
) -> tuple[CheckResult, ...]:
    """Return what the token and the cluster lack for ``features`` of the manifests.

    Without ``features``, return what they lack for any image.
    """
    if observed is None:
        from qlop.cli.own_reads import read_cluster

        observed = await read_cluster.read_site(settings, None)
    with contextlib.closing(ProxmoxerApi(settings.api)) as api:
        version = await api_reads.ask(api, read_calls.version(), parse.parse_version)
        if isinstance(version, Unknown):
            return (skipped(f"The version of PVE could not be read: {version.reason}"),)
        rights = await token.read_rights(api, settings.api.token_id, version.value)
    if isinstance(rights, Unknown):
        return (skipped(f"The privileges of the token could not be read: {rights.reason}"),)
    found = token.check_together(features or FEATURES, desired, rights)
    if features is None or desired is None:
        storage = desired.cluster.image_storage if desired is not None else DEFAULT_STORAGE
        found += _results(storage, {*Content}, observed, version.value)
    elif Feature.IMAGES in features:
        found += check(desired, observed, version.value)
    return tuple(result for result in found if result.outcome is not Outcome.PASS)


def _results(
    name: str, contents: set[Content], observed: Observed, version: tuple[int, ...]
) -> Iterator[CheckResult]:
    if Content.DISK in contents and version < (8, 4):
        yield failure(
            "An API token can fetch a disk image only with PVE 8.4 or newer.",
            "Upgrade PVE, or create a template by hand and use source.clone.",
        )
        contents = contents - {Content.DISK}
    stores = [one for one in observed.storages.values() if one.storage == name and one.active]
    other = "Or name another storage in imageStorage of the Cluster document."
    needed = {content.value for content in contents}
    if not stores and not observed.complete:
        yield skipped(f"The cluster was not read completely: storage {name} is not checked.")
    elif not stores or not stores[0].holds_files:
        yield failure(
            f"No node has an active storage {name} for files.",
            f"Make a directory storage with this name available.\n{other}",
        )
    elif missing := needed - stores[0].content:
        yield failure(
            f"Storage {name} does not allow the content type {', '.join(sorted(missing))}.",
            "As root on any node:\n"
            f"pvesm set {name} --content {stores[0].content_setting(*needed)}\n{other}",
        )
    else:
        yield passed(f"Storage {name} accepts the files that qlop fetches.")
