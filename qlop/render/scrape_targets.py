"""List the exporters of the guests, for the HTTP service discovery of Prometheus."""

from qlop.model.desired.exporter import Exporter
from qlop.model.status import Status, SubjectStatus
from qlop.text.json_value import Plain


def targets_document(status: Status) -> list[Plain]:
    """Return one target group for each exporter."""
    return [_group(guest, exporter) for guest in status.subjects for exporter in guest.scraped]


def _group(guest: SubjectStatus, exporter: Exporter) -> Plain:
    host = f"[{exporter.host}]" if ":" in exporter.host else exporter.host
    labels: dict[str, Plain] = {
        "guest": guest.name,
        "service": guest.service,
        "__metrics_path__": exporter.path,
        "__scheme__": exporter.scheme,
        # Prometheus does not store these, so a migration does not begin new series.
        "__meta_qlop_node": guest.node or "",
        "__meta_qlop_vmid": str(guest.vmid),
    }
    if exporter.job:
        labels["job"] = exporter.job
    return {"targets": [f"{host}:{exporter.port}"], "labels": labels}
