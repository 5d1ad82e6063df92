"""While a service is down, each hold on the way back ends by itself, or names a qlop command.

A person types a recovery command while an obstacle is in its way, and then follows only what qlop
prints. The guest must come back with its data, and never run twice.
"""

import re
from collections.abc import Callable, Collection
from dataclasses import dataclass

import pytest

from tests.laws.recovery.clinic import ALL, BACKUP, RESTORE, SWAP, UNDO, Clinic, vm

Step = Callable[[Clinic], object]

ANY = (0, 1, 2, 3)
CHECKED = (
    "health: [{http: {port: 8080}, interval: 10s, failures: 2, startPeriod: 30s}],"
    " onBoot: true, changes: {impact: {reboot: do}}, rollback: {mode: auto, watch: 10m},"
)


def nothing(_: Clinic) -> None:
    """Leave the site as it is."""


@dataclass(frozen=True)
class Emergency:
    """After ``accident``, ``command`` must bring the guest back with ``data``.

    The last backup has the data ``saved``, and users have written ``newer`` since.
    """

    command: str
    data: str
    accident: Step = nothing
    earlier: Step = nothing


@dataclass(frozen=True)
class Obstacle:
    """``before`` runs before the accident, and ``after`` after it. ``keys`` are for the manifest."""

    emergencies: Collection[str]
    before: Step = nothing
    after: Step = nothing
    keys: str = ""
    size: str = "1GiB"
    way: str = ""
    """What the person must be told to type. Without it, the first command must be enough."""
    risk: str = ""
    """What the person must be told with it, as a regular expression."""


def _vmid(site: Clinic) -> int:
    return next(one.vmid for one in site.guests() if one.is_running)


def _delete(site: Clinic) -> None:
    site.do(f"guest {_vmid(site)} destroy")


def _delete_and_notice(site: Clinic) -> None:
    _delete(site), site.qlop("apply", None)


def _swap(site: Clinic) -> None:
    site.qlop(SWAP), site.work(120)


EMERGENCIES = {
    "restore": Emergency(RESTORE, "saved", _delete),
    "swap": Emergency(SWAP, "saved"),
    "undo": Emergency(UNDO, "newer", earlier=_swap),
    "all": Emergency(ALL, "saved", Clinic.lose_site),
    "node": Emergency(
        "restore --node pve2 --yes --old-servers-off", "saved", lambda site: site.lose_node("pve2")
    ),
    "recreate": Emergency("recreate db --yes --wait", "", _delete_and_notice),
    "restart": Emergency("restart db --wait", "newer"),
    "reset": Emergency("restart db --reset --wait", "newer"),
}
RESTORES = ("restore", "swap", "all", "node")
WITH_JOURNAL = EMERGENCIES.keys() - {"all"}


def _do(*accidents: str) -> Step:
    return lambda site: site.do(*accidents)


def _fill(percent: int) -> Step:
    return lambda site: site.do(
        *(
            f"storage local-lvm@{name} fill {percent}%"
            for name, node in site.world.nodes.items()
            if node.up
        )
    )


def _type(command: str) -> Step:
    return lambda site: site.qlop(command)


def _change_memory(site: Clinic) -> None:
    """Commit more memory, and stop qlop two minutes later."""
    site.edit("memory: 1GiB", "memory: 2GiB"), site.work(120)


def _fail_trial(site: Clinic) -> None:
    """The change breaks the guest, and PVE refuses to undo it."""
    _change_memory(site)
    vmid = _vmid(site)
    site.do(f"guest {vmid} app wrong", f"fault 5xx route=*/{vmid}/status/reboot times=all")
    site.work(120)


def _bad_revision(site: Clinic) -> None:
    _change_memory(site), site.do(f"guest {_vmid(site)} app wrong")
    site.work(120), site.do(f"guest {_vmid(site)} app ok")
    assert "revision-bad" in site.qlop("apply", None)


def _damage_a_newer_backup(site: Clinic) -> None:
    site.days("newer"), site.damage_newest()


def _hang(site: Clinic) -> None:
    """Let the guest hang well after its boot, in which it would get a second shutdown first."""
    site.wait(300), site.do(f"guest {_vmid(site)} hang")


def _halt(state: str) -> Step:
    return lambda site: site.do(f"guest {_vmid(site)} halt {state}")


def _hold_list(site: Clinic) -> None:
    site.edit("networks: [", "networks: [{bridge: vmbr0, vlan: 30}, ")


def _offsite_dies(site: Clinic) -> None:
    site.do("fault 5xx route=*/storage/offsite/content times=all")


IGNORE = "--ignore-unreadable"
UNSEEN = "newer ones may exist|can't tell which backup|may delete such backups"
OBSTACLES = {
    "thin disk": Obstacle(
        ("swap", "node"),
        after=_fill(40),
        size="600GiB",
        way="--ignore-disk-size",
        risk="can no longer write",
    ),
    "thin disk that has had room": Obstacle(
        ("restore", "undo", "all", "recreate"), after=_fill(40), size="600GiB"
    ),
    "full storage": Obstacle(RESTORES, after=_fill(100), way="--storage"),
    "damaged backup": Obstacle(("restore", "swap"), _damage_a_newer_backup, way="restore db"),
    "slow list": Obstacle(WITH_JOURNAL, _do(*["backup 800 pbs"] * 7, "pbs pbs list 5")),
    "slow list of a lost site": Obstacle(
        ("all",), _do(*["backup 800 pbs"] * 7, "pbs pbs list 5"), way=IGNORE, risk=UNSEEN
    ),
    "dead second server": Obstacle(
        (*RESTORES, "recreate"), after=_offsite_dies, way=IGNORE, risk=UNSEEN
    ),
    "dead server that is not needed": Obstacle(("undo", "restart"), after=_offsite_dies),
    "watched trial": Obstacle(EMERGENCIES, _change_memory, keys=CHECKED),
    "failed trial": Obstacle(
        ("restore", "swap", "undo", "all", "node"), _fail_trial, keys=CHECKED
    ),
    "bad revision": Obstacle(EMERGENCIES.keys() - {"recreate"}, _bad_revision, keys=CHECKED),
    "freeze": Obstacle(EMERGENCIES, after=_type("suspend --all --for 4h"), way="revoke"),
    "suspension": Obstacle(WITH_JOURNAL, _type("suspend db --for 4h"), way="revoke"),
    "waiting approval": Obstacle(EMERGENCIES, _change_memory),
    "hung guest": Obstacle(("swap", "undo"), after=_hang, way="approve", risk="is then lost"),
    "hung guest that is restarted": Obstacle(
        ("restart",), after=_hang, way="--reset", risk="is then lost"
    ),
    "full thin pool under the guest": Obstacle(
        ("swap", "undo"), after=_halt("io-error"), way="approve", risk="is then lost"
    ),
    "failed KVM": Obstacle(
        ("swap", "undo"), after=_halt("internal-error"), way="approve", risk="is then lost"
    ),
    "hung guest that is reset": Obstacle(("reset",), after=_hang),
    "budget": Obstacle(
        ("swap", "restart", "reset"),
        keys="update: {maxUnavailable: 0},",
        way="approve",
        risk="may lose the service",
    ),
    "held list": Obstacle(EMERGENCIES, _hold_list),
    "lost journal": Obstacle(EMERGENCIES.keys() - {"recreate"}, after=Clinic.lose_journal),
    "lost journal and no data": Obstacle(
        ("recreate",), after=Clinic.lose_journal, way="confirm-missing"
    ),
}

_OPTION = re.compile(r"(?:add|with) `(--[a-z-]+(?: STORAGE)?)`")
_COMMAND = re.compile(
    r"`qlop ((?:approve|revoke|confirm-missing|restore db (?:--swap )?--at)[^`]*)`"
)
_GIVING_UP = re.compile(r"To (end|give up) (it|the \w+): `qlop revoke \w+`")


def _next(said: str, command: str, way: str) -> tuple[str, str] | None:
    """Return the printed way on, and the command for it. An option is added to ``command``."""
    said = _GIVING_UP.sub("", said)
    options = [
        (one, f"{command} {one.replace('STORAGE', 'zfs')}") for one in _OPTION.findall(said)
    ]
    commands = [
        (one, one + " --yes" * one.startswith(("confirm", "restore")))
        for one in _COMMAND.findall(said)
    ]
    return next((one for one in (*options, *commands) if one[0].startswith(way)), None)


def _cases() -> list:
    """A run tries some of the commands for each obstacle, and the night all."""
    return [
        pytest.param(name, obstacle, marks=pytest.mark.alternative(f"{obstacle} {number % 2}"))
        for obstacle, row in OBSTACLES.items()
        for number, name in enumerate(sorted(row.emergencies))
    ]


def _site(root, emergency: Emergency, obstacle: Obstacle) -> Clinic:
    manifest = vm(
        more=f"{BACKUP} {obstacle.keys} cloudInit: {{user: admin}}, placement: {{preferred: [pve2]}},"
    )
    manifest = manifest.replace("size: 1GiB", f"size: {obstacle.size}")
    site = Clinic(root, manifest.replace("vmbr0}", "vmbr0, address: 10.0.0.1/24}"), offsite=True)
    site.days("saved"), site.write("newer"), emergency.earlier(site)
    obstacle.before(site), emergency.accident(site), obstacle.after(site)
    return site


@pytest.mark.parametrize(("name", "obstacle_name"), _cases())
def test_person_can_always_go_on(tmp_path, name, obstacle_name):
    emergency, obstacle = EMERGENCIES[name], OBSTACLES[obstacle_name]
    site = _site(tmp_path, emergency, obstacle)
    started = site.starts()

    said = site.qlop(emergency.command, ANY)
    if obstacle.way:
        assert site.starts() == started, said
        said += site.qlop("explain db", ANY) if "`qlop explain db`" in said else ""
        found = _next(said, emergency.command, obstacle.way)
        assert found, said
        assert re.search(obstacle.risk, said), said
        said = site.qlop(found[1], ANY)
        if not found[0].startswith("--"):
            said = site.work(300)

    assert site.in_use() == [emergency.data], said
    assert site.starts() > started, said
    assert site.most_running == 1


@pytest.mark.parametrize("obstacle", ["failed trial", "bad revision"])
@pytest.mark.parametrize("name", ["swap", "restore"])
def test_restored_guest_starts_without_a_revision_that_has_failed(tmp_path, name, obstacle):
    site = _site(tmp_path, EMERGENCIES[name], OBSTACLES[obstacle])

    site.qlop(EMERGENCIES[name].command), site.work(120)

    config = site.world.guests[_vmid(site)].config
    assert (str(config["memory"]), str(config["onboot"])) == ("1024", "1")


def test_disk_that_may_not_fit_goes_to_the_node_with_the_most_space(tmp_path):
    site = _site(tmp_path, EMERGENCIES["swap"], OBSTACLES["thin disk"])
    site.do("storage local-lvm@pve1 fill 90%", "storage local-lvm@pve2 fill 90%")

    assert "GiB on pve3" in site.qlop(SWAP, 3)
    site.qlop(f"{SWAP} --ignore-disk-size")

    assert site.world.guests[_vmid(site)].node == "pve3"


def test_repeated_swap_keeps_its_backup(tmp_path):
    site = _site(tmp_path, EMERGENCIES["swap"], OBSTACLES["thin disk"])
    site.write("damaged"), site.qlop(SWAP, 3), site.wait(23 * 3600)

    assert "`--at today`" in site.qlop(f"{SWAP} --ignore-disk-size")
    assert site.in_use() == ["saved"]


def test_slow_list_hides_no_backup_of_a_managed_guest(tmp_path):
    site = _site(tmp_path, EMERGENCIES["swap"], OBSTACLES["slow list"])

    said = site.qlop("backups db --json", None)

    assert site.backups()[0].volid in said
    assert '"unread": []' in said


@pytest.mark.parametrize("obstacle", ["dead second server", "slow list"])
def test_lost_site_with_unseen_backups_gets_no_empty_guest_in_place_of_data(tmp_path, obstacle):
    manifests = (
        vm()
        + vm("lab", "")
        + vm("web", "whenMissing: recreate,").replace(", persistent: true", "")
    )
    site = Clinic(tmp_path, manifests, offsite=True)
    site.days("saved"), OBSTACLES[obstacle].before(site)
    site.lose_site(), OBSTACLES[obstacle].after(site)

    site.qlop(f"{ALL} {IGNORE}", 3), site.work(300)

    assert {one.config["name"] for one in site.guests() if one.is_running} == {"db", "web"}
    assert site.in_use()[0] == "saved"


def test_confirmation_can_ignore_a_dead_second_server(tmp_path):
    site = Clinic(tmp_path, vm() + vm("web", ""), offsite=True)
    site.do("guest 10001 destroy"), site.lose_journal(), _offsite_dies(site)

    assert f"`{IGNORE}`" in site.qlop("confirm-missing --yes", 1)
    site.qlop(f"confirm-missing --yes {IGNORE}"), site.work(300)

    assert [one.config["name"] for one in site.guests()] == ["db", "web"]


def test_recreate_is_refused_while_a_restore_is_ordered(tmp_path):
    site = _site(tmp_path, EMERGENCIES["restore"], OBSTACLES["full storage"])
    site.qlop(RESTORE, 1)

    assert "`qlop revoke " in site.qlop("recreate db --yes", 1)
