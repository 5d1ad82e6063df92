"""Describe the hardware of a node, as people have written it in the manifests."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeHardware:
    """Facts that the API of PVE does not have. Empty values are not declared."""

    model: str = ""
    serial: str = ""
    rack: str = ""
    position: str = ""
