"""Only declared files are written. The tests of the planner's files have the other refusals."""

from dataclasses import replace

from qlop.model.action.action import RegenerateCloudInit, WriteFile
from qlop.model.features.balancer import CONFIG_FILE, Balancer, Route, Slot
from qlop.model.features.files import DesiredFile
from qlop.model.guest.guest import FileLocation
from qlop.model.reading import Absent, Unknown
from tests import builders as b
from tests.features.balancer.test_plans import ONE, haproxy
from tests.features.firewall import test_plans as firewall
from tests.safety.one_action import (
    WEB,
    codes,
    declared,
    on_guest,
    seen,
    table,
    undeclared,
    with_guests,
)

FILE = DesiredFile(path=CONFIG_FILE, content="")
COPY = replace(b.mark("load-test/web"), until=b.NOW)
ROUTE = Route(service=b.WEB, port=80, check_port=80, listen=80)


def site(source=WEB, servers=None, **service):
    location = FileLocation(vmid=b.WEB_VMID, node=b.PVE1, path=FILE.path)
    source = seen(
        source, guest_files={location: Absent()}, load_balancers={b.WEB_VMID: servers or Absent()}
    )
    return declared(source, files=(FILE,), **service)


def write(mark=None, content=""):
    return on_guest(WriteFile, mark, file=replace(FILE, content=content), digest="")


CASES = {
    "declared": (site(servers=haproxy()), write(), ""),
    "other-content": (site(), write(content="x"), "unwanted"),
    "no-manifest": (undeclared(site()), write(), "unwanted"),
    "in-a-copy-for-a-load-test": (
        with_guests(site(), b.guest(config=b.config(COPY))),
        write(COPY),
        "",
    ),
    "other-file-as-a-list-of-clients": (
        site(firewall.site(b.guest(), have=firewall.REPORTED), balancer=Balancer(routes=(ROUTE,))),
        write(content="x"),
        "unwanted",
    ),
    "drops-a-working-service": (site(servers=haproxy(), balancer=Balancer()), write(), "consent"),
    "drops-a-service-that-is-down": (
        site(servers=haproxy(Slot(server=ONE), Slot()), balancer=Balancer()),
        write(),
        "",
    ),
    "balancer-is-unknown": (site(servers=Unknown("no agent"), balancer=Balancer()), write(), ""),
}


@table(CASES)
def test_write_after_another_action(source, planned, expected):
    first = replace(planned, id="web/configure/1", action=on_guest(RegenerateCloudInit).action)

    assert codes(source, first, planned) == expected
