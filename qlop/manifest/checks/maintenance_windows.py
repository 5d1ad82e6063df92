"""Check the windows that a service uses: its own, and those of the cluster that it names."""

from collections.abc import Iterator, Sequence

from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema import maintenance_windows, suggestions
from qlop.manifest.schema.documents import ClusterSpec
from qlop.manifest.yaml.positions import Path
from qlop.model.finding import Finding


def check_windows(
    origins: ValueOrigins,
    parts: Sequence[maintenance_windows.Window],
    path: Path,
    cluster: ClusterSpec | None,
) -> Iterator[Finding]:
    """Yield the errors in ``parts``, which are at ``path`` in the manifest."""
    for position, window in enumerate(parts):
        yield from check_window(origins, window, (*path, position), cluster)


def check_window(
    origins: ValueOrigins,
    window: maintenance_windows.Window,
    path: Path,
    cluster: ClusterSpec | None,
) -> Iterator[Finding]:
    """Yield the errors in one window, which is at ``path`` in the manifest."""
    if maintenance_windows.is_name(window):
        known = names_of(cluster)
        if window.name not in known and cluster is not None:
            otherwise = "policy.windows of the Cluster has the names"
            hint = suggestions.did_you_mean(str(window.name), known, otherwise)
            message = f"the cluster has no maintenance window {window.name}"
            yield origins.error(path, "unknown-window", message, hint)
    elif (problem := maintenance_windows.problem(window)) is not None:
        key, message, hint = problem
        yield origins.error((*path, key), "window", message, hint)


def names_of(cluster: ClusterSpec | None) -> set[str]:
    """Return the names of the windows of the cluster."""
    policy = cluster.policy if cluster is not None else None
    return {str(window.name) for window in (policy.windows or () if policy is not None else ())}
