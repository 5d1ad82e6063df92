"""Convert a LoadBalancer to a service with HAProxy."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from ipaddress import IPv4Interface

from qlop.manifest.convert.converted import Converted, UniqueValue
from qlop.manifest.generated import packages as generated
from qlop.manifest.generated import service_files
from qlop.manifest.generated.balancer import certificates, checks, haproxy, published, waf_files
from qlop.manifest.generated.service_files import Site
from qlop.manifest.schema.features.balancer import BalancerSettings
from qlop.manifest.schema.validate import Entry
from qlop.manifest.yaml.positions import Yaml
from qlop.model.addresses.peer_addresses import KEEPALIVED_FILE
from qlop.model.desired.contact_address import static_address
from qlop.model.features.balancer import STATUS_PORT, Balancer
from qlop.model.features.files import NEW_FILE, DesiredFile
from qlop.model.ids import GuestName


def defaults(_: Entry) -> Mapping[str, Yaml]:
    """Return the settings that the guests have unless the document has others."""
    return {
        "health": [{"http": {"port": STATUS_PORT, "path": "/healthz"}, "interval": "5s"}],
        "exporters": [{"port": STATUS_PORT, "job": "haproxy"}],
        "onBoot": True,
    }


def add_generated_files(entry: Entry, converted: Converted, site: Site) -> Converted:
    """Return the service of a load balancer with its files, or with findings."""
    settings = {key: value for key, value in entry.spec.items() if key != "guest"}
    spec = BalancerSettings.model_validate(settings)
    services = published.published_by(entry.name, site)
    findings = [
        *checks.check_balancer(service_files.origins_of(entry), spec, converted, site.secrets),
        *checks.check_published(spec, services, site.secrets),
    ]
    if findings:
        return service_files.with_findings(converted, findings)
    addresses = [static_address(guest) for guest in converted.guests]
    challenged = addresses if spec.acme is not None and spec.acme.dns is None else []
    packages, units = ["haproxy", "socat", "openssl", "iproute2"], ["haproxy"]
    files = [*certificates.secret_files(services, site.secrets)]
    wafs = {str(one.route.service): one.spec.waf for one in services if one.spec.waf}
    files += waf_files.files(wafs)
    files += haproxy.allow_files(services)
    files.append(haproxy.config_file(services, challenged))
    if spec.address is not None:
        packages += ["keepalived", "curl"]
        units.append("keepalived")
        files += keepalived_files(spec.address, spec.interface or "eth0", addresses)
        converted = _with_shared_address(converted, spec.address)
    if spec.acme is not None:
        packages.append("lego")
        units.append(certificates.ACME_UNIT)
        files += certificates.acme_files(spec.acme, services, site.secrets)
    balancer = Balancer(
        address=spec.address or "",
        ports=haproxy.ports(services, challenged),
        routes=tuple(one.route for one in services),
    )
    modes = tuple((name, part.mode) for name, part in wafs.items())
    return service_files.with_files(
        replace(converted, service=replace(converted.service, balancer=balancer, waf_modes=modes)),
        (generated.packages("balancer", packages), *files, generated.enabled("balancer", units)),
    )


def _with_shared_address(converted: Converted, address: str) -> Converted:
    """Return the service with one more address that no other guest may have."""
    name, value = GuestName(converted.service.name), address.partition("/")[0]
    shared = UniqueValue(kind="address", value=value, guest=name, path=())
    return replace(converted, unique_values=(*converted.unique_values, shared))


# Write the configuration of keepalived, which gives the shared address to a working guest.

_CONFIG = """\
global_defs {{
  enable_script_security
  script_user root
  vrrp_version 3
  vrrp_garp_master_refresh 60
}}
vrrp_script haproxy {{
  script "/usr/bin/curl -fs -m 2 -o /dev/null http://127.0.0.1:{port}/healthz"
  interval 1
  fall 3
  rise 1
}}
vrrp_instance qlop {{
  interface {interface}
  virtual_router_id {router}
  state BACKUP
  nopreempt
  advert_int 1
  unicast_src_ip {own}
  check_unicast_src
  unicast_peer {{
    {peers}
  }}
  virtual_ipaddress {{
    {address}
  }}
  track_script {{
    haproxy
  }}
}}
"""
"""``nopreempt``: the address does not move back, because each move ends all connections.
With another ``script_user``, the ``--config-test`` of keepalived 2.2 ends with a signal."""


def keepalived_files(address: str, interface: str, guests: Sequence[str]) -> Iterator[DesiredFile]:
    """Yield keepalived.conf for each guest. ``guests`` are their own addresses."""
    for index, own in enumerate(guests, start=1):
        yield DesiredFile(
            path=KEEPALIVED_FILE,
            content=_CONFIG.format(
                port=STATUS_PORT,
                interface=interface,
                router=IPv4Interface(address).packed[-1] or 255,
                own=own,
                peers="\n    ".join(other for other in guests if other != own),
                address=address,
            ),
            check=("keepalived", "--config-test", "--use-file", NEW_FILE),
            reload="keepalived",
            index=index,
        )
