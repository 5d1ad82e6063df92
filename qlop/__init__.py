"""qlop keeps the guests of a Proxmox VE cluster as YAML manifests describe them.

Its modules are no public interface.
"""

__version__ = "1.3.0"
