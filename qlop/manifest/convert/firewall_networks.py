"""Convert the named networks of the Cluster document."""

from collections.abc import Iterator, Mapping

from qlop.manifest.schema.documents import ClusterSpec
from qlop.manifest.schema.features.firewall import NetworkProbe
from qlop.manifest.schema.validate import Entry, error
from qlop.manifest.yaml.positions import Path
from qlop.model.features.firewall import EVERY_ADDRESS, INTERNET, OWN_NETWORK, Network, canonical
from qlop.model.finding import Finding
from qlop.model.ids import GuestName


def check_networks(entry: Entry, spec: ClusterSpec) -> Iterator[Finding]:
    """Yield the errors in the networks."""
    seen: set[str] = set()
    for position, network in enumerate(spec.networks or ()):
        path: Path = ("spec", "networks", position)
        name, probe = network.name, network.probe
        if name in seen:
            yield error(entry.document, (*path, "name"), "duplicate", f"duplicate network {name}")
        seen.add(name)
        if name == INTERNET and (network.addresses or (probe and probe.guest)):
            message, hint = (
                "network internet can't have addresses or a guest as its probe",
                "write only probe: {ssh: HOST}",
            )
            yield error(entry.document, path, "contradiction", message, hint)
        if name != INTERNET and not network.addresses:
            hint = "write addresses: [10.10.30.0/24]"
            yield error(entry.document, path, "missing", f"network {name} has no addresses", hint)
        if probe is not None and name == OWN_NETWORK:
            message = "qlop itself is the probe of this network"
            yield error(entry.document, (*path, "probe"), "contradiction", message, "remove probe")
        elif probe is not None and (probe.guest is None) == (probe.ssh is None):
            message = "a probe needs either guest or ssh"
            yield error(entry.document, (*path, "probe"), "contradiction", message)


def convert_networks(spec: ClusterSpec) -> Mapping[str, Network]:
    """Return the networks by name."""
    found = {}
    for network in spec.networks or ():
        probe = network.probe or NetworkProbe.with_defaults()
        found[network.name] = Network(
            addresses=EVERY_ADDRESS
            if network.name == INTERNET
            else canonical(network.addresses or ()),
            guest=None if probe.guest is None else GuestName(probe.guest),
            ssh_host=probe.ssh or "",
            ssh_port=probe.port or 22,
        )
    return found
