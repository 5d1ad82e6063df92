"""Describe where Prometheus finds the metrics of a service's guests."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class Exporter:
    """A program in a guest that serves metrics. ``job`` is empty if the manifest has none."""

    host: str
    port: int
    path: str
    scheme: str
    job: str
