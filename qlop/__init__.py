"""qlop keeps the guests of a Proxmox VE cluster as YAML manifests describe them.

Each cycle reads the manifests and the cluster, makes a plan, checks it, and sends its first
actions. Begin with ``cycle/controller/cycle.py``.

Its modules are no public interface.
"""

__version__ = "2.1.0"
