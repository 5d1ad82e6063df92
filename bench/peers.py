"""Measure qlop against other programs for PVE: seconds and API calls, on the same cluster.

The programs do different work, so a ratio compares what a person waits for. Ansible and ProxLB are
slow and run once. Ansible checks only the network card of 30 VMs, because its module for whole
VMs has no check mode. The calls of a job beside a daemon include those of the daemon.
"""

import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from bench import commands, daemon, serve, turns, worlds
from bench.turns import Cost, Job, Programs
from pvesim.cluster_spec import DEFAULT_TOKEN
from tests.e2e.served import free_port
from tests.pvesim.clients import FOLDER as CLIENTS

SIZES = (30, 300, 3000)
ROUNDS = 3
ANSIBLE_GUESTS = 30
PROXLB_GUESTS_MAX = 300
"""ProxLB pauses for 0.1 s before each call, and makes more than three calls for each guest."""

_TOKEN_ID, _, _SECRET = DEFAULT_TOKEN.partition("=")
_USER, _, _TOKEN_NAME = _TOKEN_ID.partition("!")


def measure(*sizes: int) -> list[dict[str, Any]]:
    """Return a row for each kind of PVE, size and pair of jobs."""
    if max(sizes or SIZES) > PROXLB_GUESTS_MAX:
        sys.stderr.write(f"ProxLB is too slow for more than {PROXLB_GUESTS_MAX} guests.\n")
    return [
        {"guests": guests, **commands.row(pve, ours, other)}
        for pve in (commands.REAL, commands.AT_ONCE)
        for guests in sizes or SIZES
        for ours, other in _pairs(pve, guests)
    ]


def _pairs(pve: str, guests: int) -> Iterator[tuple[Cost, Cost]]:
    with commands.served_vms(pve, guests) as served:
        programs = Programs(served)
        ours, export = turns.in_turns(served, ROUNDS, *commands.import_jobs(programs, guests))
        yield ours, export
        yield ours, turns.in_turns(served, 1, _ansible_read(programs, guests))[0]
        commands.adopt(programs)
        dry_run = commands.dry_run(programs, guests)
        plan, dry = turns.in_turns(served, ROUNDS, commands.plan(programs, "plan"), dry_run)
        yield plan, dry
        check = _ansible_check(programs, min(guests, ANSIBLE_GUESTS))
        yield plan, turns.in_turns(served, 1, check)[0]
        if guests <= PROXLB_GUESTS_MAX:
            ours, proxlb = turns.in_turns(
                served, 1, _rebalance(programs), _proxlb(programs, guests)
            )
            yield ours, proxlb
        port = free_port()
        settings = {"QLOP_WEB_LISTEN": f"127.0.0.1:{port}"}
        with daemon.running(served, guests, settings), _exporter(programs, guests) as exporter:
            daemon.await_ready(served, guests)
            metrics = Job(
                name="/metrics",
                run=lambda: _get(port, "/metrics"),
                is_done=lambda said: f"vm-{worlds.FIRST_VMID + guests - 1}" in said,
            )
            beside = commands.plan(programs, "plan beside a daemon")
            plan, dry, ours, scrape = turns.in_turns(
                served, ROUNDS, beside, dry_run, metrics, exporter
            )
        yield plan, dry
        yield ours, scrape


def _ansible_read(programs: Programs, guests: int) -> Job:
    task = {"community.proxmox.proxmox_vm_info": {**_login(programs), "config": "current"}}
    return Job(
        name="Ansible reads all VMs",
        run=_playbook(programs, task),
        is_done=lambda said: said.count('"scsi0": ') == guests,
    )


def _ansible_check(programs: Programs, guests: int) -> Job:
    options = {**_login(programs), "vmid": "{{ item }}", "interface": "net0", "bridge": "vmbr0"}
    vmids = [*range(worlds.FIRST_VMID, worlds.FIRST_VMID + guests)]
    return Job(
        name=f"Ansible checks {guests} VMs",
        run=_playbook(programs, {"community.proxmox.proxmox_nic": options, "loop": vmids}),
        is_done=lambda said: said.count("ok: [localhost] => (item=") == guests,
    )


def _login(programs: Programs) -> dict[str, object]:
    host, _, port = programs.served.url.removeprefix("https://").partition(":")
    return {
        "api_host": host,
        "api_port": int(port),
        "api_user": _USER,
        "api_token_id": _TOKEN_NAME,
        "api_token_secret": _SECRET,
        "validate_certs": True,
    }


def _playbook(programs: Programs, task: Mapping[str, object]) -> Callable[[], str]:
    file = programs.served.directory / "playbook.yaml"
    file.write_text(json.dumps([{"hosts": "localhost", "gather_facts": False, "tasks": [task]}]))
    command = ("ansible", "playbook", "--check", "-i", "localhost,", "--connection", "local")
    variables = {
        **_variables(programs, CLIENTS),
        "LC_ALL": "C.UTF-8",
        "ANSIBLE_COLLECTIONS_PATH": str(CLIENTS),
        "ANSIBLE_PYTHON_INTERPRETER": sys.executable,
        "ANSIBLE_PIPELINING": "1",
    }
    return lambda: programs.run(sys.executable, "-m", *command, "-v", file, **variables)


def _rebalance(programs: Programs) -> Job:
    return Job(
        name="rebalance --dry-run",
        run=lambda: programs.qlop("rebalance", "--dry-run"),
        is_done=lambda said: "Nothing to move" in said,
    )


def _proxlb(programs: Programs, guests: int) -> Job:
    api = {
        "hosts": [programs.served.url.removeprefix("https://")],
        "user": _USER,
        "token_id": _TOKEN_NAME,
        "token_secret": _SECRET,
        "timeout": 30,
    }
    balancing = {"enable": True, "balance_types": ["vm"]}
    file = programs.served.directory / "proxlb.yaml"
    file.write_text(
        json.dumps({"proxmox_api": api, "balancing": balancing, "service": {"daemon": False}})
    )
    command = (sys.executable, "-m", "proxlb", "--dry-run", "--json", "--config", file)
    return Job(
        name="ProxLB dry run",
        run=lambda: programs.run(*command, **_variables(programs, commands.PEERS)),
        is_done=lambda said: said.count('"node_target"') == guests,
    )


@contextmanager
def _exporter(programs: Programs, guests: int) -> Iterator[Job]:
    """Run prometheus-pve-exporter, and yield the job of one scrape with its default collectors."""
    port = free_port()
    program = "from pve_exporter.cli import main; main()"
    command = [sys.executable, "-c", program, "--web.listen-address", f"127.0.0.1:{port}"]
    environment = {
        **_variables(programs, CLIENTS, commands.PEERS),
        "HOME": str(programs.served.directory),
        "PVE_USER": _USER,
        "PVE_TOKEN_NAME": _TOKEN_NAME,
        "PVE_TOKEN_VALUE": _SECRET,
    }
    target = programs.served.url.removeprefix("https://")
    with subprocess.Popen(command, env=environment, stderr=subprocess.DEVNULL) as process:  # noqa: S603 - ours
        try:
            _await_answer(port)
            yield Job(
                name="pve-exporter",
                run=lambda: _get(port, f"/pve?target={target}"),
                is_done=lambda said: said.count('\npve_up{id="qemu/') == guests,
            )
        finally:
            process.terminate()


def _variables(programs: Programs, *packages: Path) -> dict[str, str]:
    path = os.pathsep.join(filter(None, [*map(str, packages), os.environ.get("PYTHONPATH")]))
    return {"PYTHONPATH": path, "REQUESTS_CA_BUNDLE": str(programs.served.ca_file)}


def _await_answer(port: int) -> None:
    deadline = time.monotonic() + daemon.TIMEOUT_S
    while time.monotonic() < deadline:
        with suppress(ConnectionError):
            _get(port, "/")
            return
        time.sleep(0.2)
    raise RuntimeError("the exporter did not start; to install it: scripts/setup --peers")


def _get(port: int, path: str) -> str:
    with closing(HTTPConnection("127.0.0.1", port, timeout=serve.STARTUP_S)) as connection:
        connection.request("GET", path)
        return connection.getresponse().read().decode()
