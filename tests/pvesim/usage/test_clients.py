"""Clients from other projects work with the simulated cluster as with a real one."""

import re
from pathlib import Path

import pytest

from pvesim.lab import Lab
from pvesim.pytest_plugin import ServedCluster
from tests.pvesim import clients

PLAYBOOK = """
- hosts: localhost
  gather_facts: false
  tasks:
    - community.proxmox.proxmox:
        node: pve2
        vmid: 102
        hostname: files
        ostemplate: local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst
        disk: local-lvm:4
        netif: {net0: "name=eth0,bridge=vmbr0,ip=dhcp"}
        password: long-enough
    - community.proxmox.proxmox_snap: {vmid: 102, snapname: before-update}
    - community.proxmox.proxmox_pool: {poolid: web}
    - community.proxmox.proxmox_pool_member: {poolid: web, members: [{vm: "102"}]}
    - community.proxmox.proxmox_user: {userid: ani@pve, password: long-enough}
    - community.proxmox.proxmox_nic: {vmid: 9001, interface: net1, bridge: vmbr0, model: virtio}
    - community.proxmox.proxmox_backup:
        {mode: include, vmids: [102], storage: nas, wait: true, wait_timeout: 60}
    - community.proxmox.proxmox: {node: pve2, vmid: 102, state: absent, purge: true}
"""
EXPORTER = """
import os
from pve_exporter.collector import CollectorsOptions, collect_pve

names = {"user": "PVE_USER", "token_name": "PVE_TOKEN_NAME", "token_value": "PVE_TOKEN_VALUE"}
config = {key: os.environ[name] for key, name in names.items()}
host = os.environ["PROXMOX_HOST"] + ":" + os.environ["PROXMOX_PORT"]
every = CollectorsOptions(*[True] * len(CollectorsOptions._fields))
print(collect_pve(config, host, cluster=True, node=True, options=every).decode())
"""

TERRAFORM: tuple[tuple[str, str, dict[str, str | int]], ...] = (
    ("POST", "/nodes/pve1/qemu/9001/clone", {"full": 1, "newid": 101, "name": "web"}),
    ("GET", "/nodes/pve1/qemu/101/status/current", {}),
    ("GET", "/nodes/pve1/qemu/101/config", {}),
    ("PUT", "/nodes/pve1/qemu/101/config", {"onboot": 1}),
    ("POST", "/nodes/pve1/qemu/101/status/start", {"timeout": 1800}),
    ("GET", "/cluster/resources", {"type": "vm"}),
    ("GET", "/nodes/pve1/qemu/101/config", {}),
    ("POST", "/nodes/pve1/qemu/101/status/shutdown", {"forceStop": 1, "timeout": 1800}),
    ("DELETE", "/nodes/pve1/qemu/101", {"purge": 1, "destroy-unreferenced-disks": 1}),
)
"""The calls that the provider bpg/proxmox 0.111 makes for the example of the README."""


@pytest.mark.real
@pytest.mark.slow  # Ansible starts a process for each task
@pytest.mark.timeout(300)
def test_ansible_collection_manages_guests(pvesim_cluster: ServedCluster, tmp_path: Path) -> None:
    done = clients.play(PLAYBOOK, pvesim_cluster.connection, tmp_path)

    assert re.findall(r"(?:ok|changed|failed)=\d+", done.stdout) == [
        "ok=8",
        "changed=8",
        "failed=0",
    ], done.stdout


@pytest.mark.real
@pytest.mark.slow  # starts a Python
@pytest.mark.timeout(90)
def test_prometheus_exporter_reads_every_metric(
    pvesim_cluster: ServedCluster, tmp_path: Path
) -> None:
    done = clients.run(["-c", EXPORTER], pvesim_cluster.connection, tmp_path)

    assert done.stderr == ""
    for line in (
        'pve_up{id="node/pve1"} 1.0',
        'pve_version_info{release="9.1",repoid="80cf92a64bef6889",version="9.1.5"} 1.0',
        'pve_subscription_status{id="node/pve1",status="notfound"} 1.0',
        'pve_memory_size_bytes{id="node/pve1"} 2.5769803776e+10',
    ):
        assert line in done.stdout.splitlines()


def test_calls_of_the_terraform_provider_succeed(pvesim_lab: Lab) -> None:
    for method, path, form in TERRAFORM:
        answer = pvesim_lab.must(method, path, **form)
        if isinstance(answer, str):
            assert pvesim_lab.exit_of(answer) == "OK", path

    assert pvesim_lab.listed(101) == {}
