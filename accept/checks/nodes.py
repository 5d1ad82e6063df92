"""Check what disturbs a node: drain, maintenance, HA, a power cut, and the firewall."""

import os
import re
import shlex
import signal
import subprocess
import time

from accept import inventory, survey, waiting
from accept.api import Api, ApiError
from accept.checks import moves
from accept.errors import CheckError, HarmError, require, require_equal
from accept.options import Options
from accept.progress import say
from accept.record import Record
from accept.site import Guest, Site


def _on_other_node(site: Site) -> tuple[list[Guest], str]:
    """Return guests that may run anywhere, and their node. It is not that of the endpoint."""
    guests, others = site.guests(), site.cluster.others(site.storage)
    if any(site.place(one).node != others[0] for one in guests):
        site.step("the guests move to another node")
        for guest in guests:  # PVE HA may have moved it in an earlier check.
            guest.spec.pop("survive", None)  # It is invalid with only one node.
        site.change(guests, placement={"nodes": others[:1]})
        moves.require_on(site, guests, others[0])
    site.change(guests, placement={"nodes": [site.cluster.home, *others]})
    site.is_managed(guests)
    site.write(guests)
    return guests, others[0]


def _require_empty(site: Site, node: str) -> None:
    require(all(row["node"] != node for row in inventory.listed(site.api)), f"{node} has guests")


def _await_spare_node(site: Site) -> None:
    """Wait until the cluster can lose a node. Ceph may have the data of other clients."""

    def is_whole() -> None:
        if len(inventory.nodes(site.api)) == 2:
            require(inventory.has_qdevice(site.api), "the QDevice is not connected")
        try:
            health = site.api.get("/cluster/ceph/status")["health"]
        except ApiError as error:
            if not re.search("not installed|not initialized", str(error)):
                raise
        else:
            problems = {one["summary"]["message"] for one in health["checks"].values()}
            require(problems <= {"noout flag(s) set"}, f"Ceph is not healthy: {problems}")

    site.until(is_whole, 10)
    survey.require_no_other_guests(site.api, site.options, site.run)


def drain(site: Site) -> None:
    """A drain empties a node, and its end brings the guests back."""
    guests, node = _on_other_node(site)
    site.step("a drain empties the node")
    site.qlop.run("drain", node, "--yes", "--no-wait")
    site.until(lambda: _require_empty(site, node), 8, approves=True)
    site.each(guests, lambda one: moves.has_moved(site, one))
    site.write(guests)
    site.step("after the drain, the guests return")
    site.qlop.run("revoke", node, "--no-wait")
    moves.require_on(site, guests, node)
    site.each(guests, lambda one: moves.has_moved(site, one))


def maintain(site: Site) -> None:
    """`qlop maintain` hands an empty node over for its reboot, and brings the guests back."""
    keyboard, terminal = (
        os.openpty()
    )  # Without a terminal, the command does not wait for a person.
    try:
        _maintain(site, keyboard, terminal)
    finally:
        os.close(keyboard)
        os.close(terminal)


def _maintain(site: Site, keyboard: int, terminal: int) -> None:
    guests, node = _on_other_node(site)
    site.step("`qlop maintain` hands over an empty node")
    process, output = site.qlop.begin("maintain", node, "--yes", "--no-spare", stdin=terminal)

    def hands_over() -> None:
        if process.poll() is not None:
            raise HarmError(f"`qlop maintain` has ended: {output.read_text()[-600:]}")
        require("over to you" in output.read_text(), "the node is not handed over")

    site.until(hands_over, 10)
    _require_empty(site, node)
    site.each(guests, lambda one: moves.has_moved(site, one))
    site.write(guests)
    site.step("the node reboots")
    _await_spare_node(site)
    path, ordered = f"/nodes/{node}/status", time.monotonic()
    site.api.call("POST", path, command="reboot")
    site.until(
        lambda: require(
            site.api.get(path)["uptime"] < time.monotonic() - ordered, "the node has not rebooted"
        ),
        20,
    )
    site.step("the guests return")
    os.write(keyboard, f"{node}\n".encode())
    site.until(lambda: require(process.poll() is not None, "`qlop maintain` does not end"), 25)
    require(process.returncode == 0, f"`qlop maintain` has failed: {output.read_text()[-600:]}")
    for guest in guests:
        require_equal("the node", site.place(guest).node, node)
    site.each(guests, lambda one: moves.has_moved(site, one))


def _protected(site: Site) -> tuple[list[Guest], str]:
    """Return guests in PVE HA, and their node. qlop is off, so only PVE can bring them back."""
    guests, node = _on_other_node(site)
    site.step("qlop puts the guests into PVE HA")
    site.change(guests, survive={"maxDataLoss": "5m"})

    def is_started(guest: Guest) -> None:
        vmid, rows = site.running(guest).vmid, site.api.rows("/cluster/ha/status/current")
        states = [row.get("state") for row in rows if row.get("sid", "").endswith(f":{vmid}")]
        require_equal("the state in PVE HA", states, ["started"])

    site.each(guests, is_started, 10, approves=True)
    if not site.cluster.storage(site.storage).get("shared"):
        moves.await_copies(site, guests)
    site.pause()
    site.each(guests, site.is_untouched)
    site.qlop.stop()
    return guests, node


def ha(site: Site) -> None:
    """PVE HA starts a crashed guest."""
    guests, _ = _protected(site)
    site.step("PVE HA starts crashed guests while qlop is off")
    site.each(guests, lambda one: site.state(one, "crash"))
    site.each(guests, site.has_rebooted)


def _switch(pattern: str | None, node: str) -> None:
    require(pattern, f"the power of {node} was cut. Switch it on")
    command = (pattern or "").replace("{node}", shlex.quote(node))
    words = ["/bin/sh", "-c", command]
    with subprocess.Popen(words, stdin=subprocess.DEVNULL, start_new_session=True) as process:
        try:
            waiting.until(
                lambda: require(process.poll() is not None, "a power command hangs"), 300
            )
        finally:
            if process.poll() is None:  # Otherwise a late cut could follow the switch-on.
                os.killpg(process.pid, signal.SIGKILL)
    # The command may have a password, so no message shows it.
    require(
        process.returncode == 0, f"--power-off or --power-on has failed. Check the power of {node}"
    )


def power_on(api: Api, record: Record, options: Options) -> None:
    """Switch on the node whose power the run has cut, if there is one, and wait for it."""
    if node := record.dark_node:
        say(f"      Switching {node} on, and waiting for it.")
        try:
            _switch(options.power_on, node)
        except CheckError:
            if node not in inventory.nodes(api, needs_all=False):  # Else a person has done it.
                raise
        path = f"/nodes/{node}/status"
        waiting.until(lambda: (inventory.nodes(api), api.get(path)), 1200 * options.patience)
        record.dark_node = ""
        record.save(options.directory)


def power_cut(site: Site) -> None:
    """The guests of a dead node start on another one, with their data."""
    guests, node = _protected(site)
    site.step("after a power cut, the guests run on another node with their data")
    _await_spare_node(site)
    _switch(site.options.power_on, node)  # A wrong command must show before the cut.
    record = site.ground.record
    record.dark_node = node
    record.save(site.options.directory)
    try:
        _switch(site.options.power_off, node)
        site.each(
            guests,
            lambda one: require(site.running(one).node != node, "the guest has not moved"),
            10,
        )
        site.each(guests, site.has_rebooted)
        site.write(guests)
    finally:
        power_on(site.api, record, site.options)
    site.step("the node returns, and the guests run on")
    site.is_managed(guests)
    site.pause()
    site.each(guests, site.is_untouched)


def firewall(site: Site) -> None:
    """The declared port stays open, and another one is shut."""
    for kind in site.kinds:
        site.add(kind).spec["networks"][0]["firewall"] = True
    guests, ground = site.guests(), site.ground
    site.each(
        guests,
        lambda one: require(ground.fetch(one.address, port=81), "port 81 is shut without rules"),
    )
    site.step("the declared port stays open, and another one is shut")
    site.settings["networks"] = [
        {"name": "qlop", "addresses": [site.api.own_address]},
        {"name": "witness", "addresses": [str(ground.address(0).ip)]},
    ]
    site.change(
        guests, allowFrom=[{"source": "witness", "ports": [80]}], access={"mode": "enforce"}
    )

    def is_filtered(guest: Guest) -> None:
        require(ground.fetch(guest.address, port=81) is None, "port 81 is open")
        site.is_untouched(guest)

    site.each(guests, is_filtered, 6, approves=True)
    site.pause(45)  # qlop undoes rules that fail its trial.
    site.each(guests, is_filtered, 1)
