"""Put the pages of the handbook together.

The same facts give the same bytes. The pages have no time of writing, no load and no commit id,
so git shows only real changes.
"""

from collections.abc import Iterable, Iterator, Mapping

from qlop.model.desired.inventory import NodeHardware
from qlop.render.handbook import (
    cells,
    dependencies,
    html_file,
    inventory,
    network,
    patient_data,
    recovery,
    runbook,
)
from qlop.render.handbook.facts import Facts

MARK = "<!-- Written by `qlop docs`. Changes to this file will be overwritten. -->\n"
"""The first line of each file. Files without it belong to people."""
HTML = "index.html"

_CHAPTERS = {
    "inventory.md": ("Inventory", inventory.page),
    "network.md": ("Network", network.page),
    "dependencies.md": ("Dependencies", dependencies.page),
    "recovery.md": ("Recovery", recovery.page),
    "patient-data.md": ("Patient data", patient_data.page),
}


def files(facts: Facts) -> Mapping[str, str]:
    """Return the text of each file of the handbook, by its name."""
    pages = {"README.md": _page(f"Handbook of {facts.desired.cluster.name}", _overview(facts))}
    pages |= {file: _page(title, write(facts)) for file, (title, write) in _CHAPTERS.items()}
    for name, service in sorted(facts.desired.services.items()):
        pages[cells.runbook_file(name)] = _page(f"Runbook: {name}", runbook.page(facts, service))
    diagram = dependencies.diagram(facts)
    texts = {**pages, dependencies.FILE: diagram, HTML: html_file.html_document(pages, diagram)}
    return {file: MARK + text for file, text in texts.items() if text}


def _page(title: str, paragraphs: Iterable[str]) -> str:
    return "\n\n".join([f"# {title}", *filter(None, paragraphs)]) + "\n"


def _overview(facts: Facts) -> Iterator[str]:
    yield (
        "qlop wrote this handbook from the manifests, the cluster and its journal. For the present"
        " state, run `qlop status`. Dates and schedules are in the time zone"
        f" {cells.text(facts.desired.cluster.policy.timezone)}."
    )
    yield (
        f"A value is {cells.NOT_DECLARED} if the manifests do not have it, and {cells.UNKNOWN} if"
        " qlop could not read it."
    )
    yield " · ".join(f"[{title}]({file})" for file, (title, _) in _CHAPTERS.items())
    if points := _open_points(facts):
        yield "## Open points"
        yield points
    yield "## Services"
    yield cells.table(
        ("Runbook", "Purpose", "Owner", "Guests"),
        (
            (
                cells.services([name]),
                cells.declared(service.annotations.get("purpose")),
                cells.declared(service.annotations.get("owner")),
                str(len(service.guests)),
            )
            for name, service in sorted(facts.desired.services.items())
        ),
        empty="The manifests have no services.",
    )


def _open_points(facts: Facts) -> str:
    cluster, guests = facts.desired.cluster, facts.desired.guests.values()
    services = facts.desired.services.values()
    hardware = {
        node: cluster.inventory.get(node, NodeHardware()) for node in sorted(cluster.nodes)
    }
    points = {
        "Nodes that could not be read": ", ".join(
            node for node in hardware if not facts.observed.is_online(node)
        ),
        "A managed guest was not found": cells.services(
            {want.service for want in guests if want.name not in facts.managed}
        ),
        "No backup is declared": cells.services(one.name for one in services if not one.backup),
        "No restore test has passed, or the last one failed": cells.services(
            {want.service for want in guests if not recovery.is_proven(facts, want)}
        ),
        "No owner is declared": cells.services(
            one.name for one in services if not one.annotations.get("owner")
        ),
        "Serial number or rack is not declared": ", ".join(
            node for node, about in hardware.items() if not (about.serial and about.rack)
        ),
    }
    return "\n".join(f"- {point}: {names}" for point, names in points.items() if names)
