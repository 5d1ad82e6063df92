"""Write the configuration of keepalived, which gives the shared address to a working guest."""

from collections.abc import Iterator, Sequence
from ipaddress import IPv4Interface

from qlop.model.features.balancer import STATUS_PORT
from qlop.model.features.files import NEW_FILE, DesiredFile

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
            path="/etc/keepalived/keepalived.conf",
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
