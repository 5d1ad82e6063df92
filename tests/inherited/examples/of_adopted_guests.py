"""The examples that go into the manifests of adopted guests."""

import re
from dataclasses import replace

from pvesim.cluster_spec import VolumeSpec
from pvesim.firewall import incoming
from pvesim.guests import power
from pvesim.shell import packages
from pvesim.storage import volumes
from tests.inherited.examples import case
from tests.inherited.examples.bench import Bench
from tests.inherited.examples.case import PRIVILEGES, Case, Need

ERP_ADDRESS = "10.10.20.104"
_INSTALL_RSYSLOG = "sh -c 'apt-get install rsyslog && mkdir /etc/rsyslog.d'"
AS_SIMRS = case.with_options("erp-app", name="simrs")


def _backups(bench: Bench, name: str) -> int:
    vmid, stored = bench.site.guest(name).vmid, bench.world.volumes.values()
    return sum(volume.content == "backup" and volume.vmid == vmid for volume in stored)


def _has_task(bench: Bench, name: str, *kinds: str) -> bool:
    return any(task.type in kinds and task.exit == "OK" for task in bench.site.tasks(name))


def _add_and_remove_vlan(bench: Bench) -> None:
    bench.edit("erp-app", "networks: [{slot: net0, vlan: 30}]")
    bench.wait_until(lambda: "tag=30" in bench.option("erp-app", "net0"))
    bench.edit("erp-app", "networks: [{slot: net0, vlan: null}]")


def _remove_services(bench: Bench) -> None:
    for name in ("simrs-db", "build-runner", "wiki"):
        bench.site.manifest(name).unlink()
    bench.push()


def _map_devices(bench: Bench) -> None:
    create = "pvesh create /cluster/mapping"
    bench.site.as_root(
        f"{create}/pci --id gpu --map node=pve2,id=10de:2204,path=0000:01:00\n"
        f"{create}/usb --id zigbee --map node=pve2,id=0529:0001\n"
        f"{create}/dir --id films --map node=pve2,path=/srv/films"
    )


def _add_photos(bench: Bench) -> None:
    like = power.root_volume(bench.world, bench.site.guest("wiki"))
    volumes.add(
        bench.world, replace(like, volid="tank:subvol-999-photos", vmid=999, format="subvol")
    )


def _keep_commit_from_daemon(bench: Bench) -> None:
    """The daemon would log the refused write as an error, and that fails each test."""
    bench.site.has_webhook = False


def _grant_and_fetch(bench: Bench) -> None:
    bench.grant_as_printed()
    bench.site.has_webhook = True
    bench.push()


def _paste_as_root(bench: Bench) -> None:
    remedy = bench.run("qlop explain wiki")
    (command,) = set(re.findall(r"`(pct set [^`]+)`", remedy))
    bench.site.as_root(command, "pve3")
    assert "Then restart the guest" in remedy
    bench.site.in_gui("wiki", "POST", "/status/reboot")


def _change_memory_for_sunday(bench: Bench) -> None:
    bench.edit("files", "memory: 4GiB")
    bench.site.wait(60)
    assert bench.option("files", "memory") == "2048"
    bench.skip_to("sat", 19)  # Sunday, 02:00 in Jakarta.


def _logs_only_strangers(bench: Bench) -> bool:
    guest, bench.world.firewall_logs["pve2"] = bench.site.guest("simrs"), []
    for source, port in (("10.10.60.7", 80), ("10.10.40.7", 22), ("10.10.40.77", 80)):
        assert incoming.connect(bench.world, guest, source, ERP_ADDRESS, port)
    log = " ".join(line for _, line in bench.world.firewall_logs["pve2"])
    return re.findall(r"SRC=(\S+)", log) == ["10.10.40.77"]


def _break_by_commit(bench: Bench) -> None:
    bench.accident("erp-app", "app needs cores=2")
    bench.edit("erp-app", "cpu: {cores: 4}")
    bench.wait_until(lambda: bench.option("erp-app", "cores") == "4")


def _crash_until_reported(bench: Bench, name: str = "erp-app") -> None:
    bench.site.wait(60)
    bench.accident(name, "crash-app")
    bench.wait_until(lambda: bench.site.told("8080"))
    bench.accident(name, "recover")


def _crash_with_healing(bench: Bench, unit: str, port: int) -> None:
    """Turn healing on, as the manual says, and let the unit fail."""
    bench.accident("erp-app", f"unit {unit} {port}")
    checks = bench.spec("erp-app")["health"]
    checks[0]["heal"]["mode"] = "act"
    bench.edit("erp-app", str({"health": checks}).replace("True", "true"))
    bench.site.wait(120)
    bench.accident("erp-app", f"crash-app {unit}")
    assert not bench.is_active("erp-app", unit)


def _is_replicated(bench: Bench, name: str) -> bool:
    vmid = bench.site.guest(name).vmid
    jobs = [job for job in bench.world.replications.values() if job.id.startswith(f"{vmid}-")]
    return (
        len(jobs) == 2
        and all(job.last_sync for job in jobs)
        and f"vm:{vmid}" in bench.world.ha.services
    )


def _has_playbook_run(bench: Bench) -> bool:
    return bench.file("erp-app", "/etc/simrs") == "installed\n"


def _write_playbook(bench: Bench) -> None:
    playbook = b"- hosts: all\n  tasks:\n    - shell: echo installed > /etc/simrs\n"
    bench.write("provision/simrs/site.yml", playbook)
    bench.write("provision/roles/base/tasks/main.yml", b"[]\n")


SSH_LOGIN = Need(
    words="the setting `guest_ssh`",
    settings="guest_ssh: {key_file: guest-key, known_hosts: guest-known-hosts}",
)
ROOT_IN_GUESTS = replace(PRIVILEGES, words="one more privilege")

CHANGES = (
    Case(
        examples={"changes.md#change-a-guest": "erp-app"},
        guests=("erp-app",),
        effect=lambda bench: bench.option("erp-app", "cores") == "4",
        approves=True,
        interrupts=("erp-app",),
    ),
    Case(
        examples={"changes.md#addresses-and-cloud-init": "intranet"},
        guests=("intranet",),
        effect=lambda bench: (
            "tag=30" in bench.option("intranet", "net0")
            and "ip=10.0.30.11/24" in bench.site.guest("intranet").on_drive["ipconfig0"]
            and _has_task(bench, "intranet", "qmreboot", "qmstart")
        ),
        approves=True,
        interrupts=("intranet",),
    ),
    Case(
        examples={"changes.md#remove-a-key": "erp-app"},
        guests=("erp-app",),
        site=(case.with_options("erp-app", net0="virtio,bridge=vmbr0"),),
        needs=(
            Need(
                words="You probably have these lines already",
                before=lambda bench: bench.edit("cluster", "defaults: {changes: {removed: null}}"),
            ),
        ),
        act=_add_and_remove_vlan,
        effect=lambda bench: "tag=" not in bench.option("erp-app", "net0"),
        approves=True,
    ),
    Case(
        examples={"changes.md#remove-a-setting": "intranet"},
        guests=("intranet",),
        site=(case.with_options("intranet", watchdog="model=i6300esb,action=reset"),),
        effect=lambda bench: (
            bench.option("intranet", "ipconfig0") == "ip=10.0.20.11/24"
            and "tag=" not in bench.option("intranet", "net0")
            and not bench.option("intranet", "watchdog")
        ),
        approves=True,
        interrupts=("intranet",),
    ),
    Case(
        examples={"changes.md#scaling": "erp-app"},
        guests=("erp-app",),
        effect=lambda bench: (
            "size=40G" in bench.option("erp-app", "scsi0")
            and "size=50G" in bench.option("erp-app", "scsi1")
        ),
        leaves="shrink",
    ),
    Case(
        examples={"changes.md#add-memory-and-cores-without-a-reboot": "erp-app"},
        guests=("erp-app",),
        effect=lambda bench: (
            [bench.option("erp-app", key) for key in ("cores", "vcpus", "numa")] == ["4", "2", "1"]
            and "memory" in bench.option("erp-app", "hotplug")
        ),
        approves=True,
        interrupts=("erp-app",),
    ),
    Case(
        examples={"changes.md#add-memory-and-cores-without-a-reboot:2": "erp-app"},
        guests=("erp-app",),
        needs=(PRIVILEGES,),
        effect=lambda bench: "ATTR" in bench.file("erp-app", "/etc/udev/rules.d/80-hotplug.rules"),
    ),
    Case(
        examples={"changes.md#removing-a-service": "cluster"},
        guests=("erp-app", "pharmacy", "wiki"),
        site=(
            case.with_options("erp-app", name="simrs-db"),
            case.with_options("pharmacy", name="build-runner"),
        ),
        act=_remove_services,
        effect=lambda bench: not bench.running("wiki") and not bench.running("build-runner"),
        interrupts=("wiki", "build-runner"),
    ),
    Case(
        examples={"changes.md#pools": "cluster"},
        effect=lambda bench: bench.world.pools.keys() == {"simrs", "simrs/test"},
    ),
    Case(
        examples={"changes.md#lists": "wiki"},
        guests=("wiki",),
        effect=lambda bench: (
            "mp=/srv/data" in bench.option("wiki", "mp0")
            and "mp=/srv/archive" in bench.option("wiki", "mp1")
        ),
    ),
    Case(
        examples={"changes.md#devices": "erp-app"},
        guests=("erp-app",),
        site=(case.with_more(volumes=VolumeSpec(volid="local:iso/virtio-win.iso")),),
        needs=(
            Need(words="first create a mapping", before=_map_devices),
            Need(words="`q35` already", site=case.with_options("erp-app", machine="q35")),
            PRIVILEGES,
        ),
        effect=lambda bench: all(
            bench.option("erp-app", slot) for slot in ("hostpci0", "usb0", "virtiofs0", "ide0")
        ),
        approves=True,
        interrupts=("erp-app",),
    ),
    Case(
        examples={"changes.md#what-only-root-sets": "wiki"},
        guests=("wiki",),
        needs=(Need(words="Paste them as root", after=_paste_as_root),),
        after_removal=_paste_as_root,
        interrupts=("wiki",),
        effect=lambda bench: all(
            line in bench.site.guest("wiki").text() for line in ("renderD128", "c 10:200 rwm")
        ),
    ),
    Case(
        examples={"changes.md#existing-volumes": "wiki"},
        guests=("wiki",),
        needs=(
            Need(
                words="a volume that already exists",
                before=_add_photos,
            ),
        ),
        effect=lambda bench: (
            "subvol-999-photos" in bench.option("wiki", "mp0")
            and "mp=/cache" in bench.option("wiki", "mp1")
        ),
    ),
    Case(
        examples={
            "daily.md#allow-reboots-in-a-weekly-window": "cluster",
            "daily.md#allow-reboots-in-a-weekly-window:2": "files",
        },
        guests=("files",),
        act=_change_memory_for_sunday,
        effect=lambda bench: bench.option("files", "memory") == "4096",
        interrupts=("files",),
    ),
    Case(
        examples={"git.md#secrets": "intranet"},
        guests=("intranet",),
        needs=(case.secret("admin-password"),),
        effect=lambda bench: bench.option("intranet", "cipassword"),
    ),
    Case(
        examples={"git.md#use-a-secret": "intranet"},
        guests=("intranet",),
        needs=(case.secret("admin-password"), case.local_secret("health-token", "local secret")),
        act=lambda bench: _crash_until_reported(bench, "intranet"),
        effect=lambda bench: bench.option("intranet", "cipassword"),
    ),
    Case(
        examples={"gui.md#living-with-the-gui": "cluster"},
        guests=("erp-app",),
        needs=(Need(words="write", settings="keep: {write: true}"),),
        act=lambda bench: bench.site.in_gui("erp-app", "PUT", "/config", onboot="0"),
        effect=lambda bench: (
            "onBoot: false" in bench.site.in_git("erp-app.yaml")
            and bench.option("erp-app", "onboot") == "0"
        ),
    ),
)

CARE = (
    Case(
        examples={"backups.md#back-up-a-service-every-night": "erp-app"},
        guests=("erp-app",),
        act=lambda bench: bench.skip_to("mon", 2, 29),
        effect=lambda bench: _backups(bench, "erp-app") == 2,
    ),
    Case(
        examples={"firewall.md#firewall": "cluster", "firewall.md#firewall:2": "simrs"},
        guests=("erp-app", "pharmacy"),
        site=(AS_SIMRS, case.with_options("pharmacy", name="kiosk")),
        needs=(
            case.key("`firewall: true`", "simrs", "networks: [{slot: net0, firewall: true}]"),
            Need(
                words="pvesh set /cluster/firewall/options --enable 1",
                before=lambda bench: bench.site.as_root(
                    "pvesh set /cluster/firewall/options --enable 1"
                ),
            ),
            replace(PRIVILEGES, with_it=_keep_commit_from_daemon, after=_grant_and_fetch),
        ),
        effect=_logs_only_strangers,
        approves=True,
    ),
    Case(
        examples={"guarantees.md#automatic-rollback": "erp-app"},
        guests=("erp-app",),
        needs=(case.key("health", "erp-app", "health: [{http: {port: 80}}]"),),
        act=_break_by_commit,
        effect=lambda bench: bench.option("erp-app", "cores") == "2",
        approves=True,
        interrupts=("erp-app",),
    ),
    Case(
        examples={"health.md#health-checks": "erp-app"},
        guests=("erp-app",),
        act=_crash_until_reported,
        effect=lambda bench: bench.site.told("erp-app"),
    ),
    Case(
        examples={"health.md#commands-and-queries": "erp-app"},
        guests=("erp-app",),
        needs=(SSH_LOGIN, ROOT_IN_GUESTS),
        act=lambda bench: _crash_with_healing(bench, "mariadb", 3306),
        effect=lambda bench: bench.is_active("erp-app", "mariadb"),
    ),
    Case(
        examples={"health.md#healing": "erp-app"},
        guests=("erp-app",),
        needs=(ROOT_IN_GUESTS,),
        act=lambda bench: _crash_with_healing(bench, "tomcat9", 8080),
        effect=lambda bench: bench.is_active("erp-app", "tomcat9"),
    ),
    Case(
        examples={"monitoring.md#exporters-in-guests": "wiki"},
        guests=("wiki",),
        effect=lambda bench: (
            sorted(target for group in bench.get("/targets") for target in group["targets"])
            == ["10.10.20.121:9100", "wiki.example.org:8080"]
        ),
    ),
    Case(
        examples={"nodes.md#survive-a-dead-node": "zabbix"},
        guests=("zabbix",),
        needs=(PRIVILEGES,),
        effect=lambda bench: _is_replicated(bench, "zabbix"),
        approves=True,
    ),
    Case(
        examples={"nodes.md#ha-and-replication": "zabbix"},
        guests=("zabbix",),
        needs=(PRIVILEGES,),
        effect=lambda bench: _is_replicated(bench, "zabbix"),
        approves=True,
    ),
    Case(
        examples={"restore-tests.md#test-every-week": ""},
        guests=("erp-app", "mail"),
        site=(AS_SIMRS, case.with_options("mail", name="simrs-db")),
        needs=(case.TEST_NETWORK, replace(PRIVILEGES, words="test network")),
        act=lambda bench: bench.skip_to("sun", 3, 59),
        effect=lambda bench: bench.started_copies() == 2,
    ),
    Case(
        examples={"restore-tests.md#the-test-network": "cluster"},
        guests=("erp-app",),
        needs=(case.RUNNER, PRIVILEGES),
        act=lambda bench: bench.run("qlop restore-test erp-app"),
        effect=Bench.started_copies,
    ),
)

SOFTWARE = (
    Case(
        examples={"software.md#files": "erp-app"},
        guests=("erp-app",),
        needs=(
            Need(
                words="must have the package `rsyslog`",
                before=lambda bench: bench.in_guest("erp-app", _INSTALL_RSYSLOG),
            ),
            PRIVILEGES,
        ),
        effect=lambda bench: "@@logs" in bench.file("erp-app", "/etc/rsyslog.d/central.conf"),
    ),
    Case(
        examples={"software.md#a-password-in-a-file": "erp-app"},
        guests=("erp-app",),
        needs=(
            case.local_secret("database", "/etc/qlop/secrets/database"),
            Need(
                words="The folder `/etc/app` must exist",
                before=lambda bench: bench.in_guest("erp-app", "mkdir /etc/app"),
            ),
            PRIVILEGES,
        ),
        effect=lambda bench: (
            "password = s3cr3t" in bench.file("erp-app", "/etc/app/database.conf")
        ),
    ),
    Case(
        examples={"software.md#software": "erp-app"},
        guests=("erp-app",),
        needs=(
            Need(words="Put an Ansible playbook into a folder", with_it=_write_playbook),
            case.secret("simrs-db"),
            case.example("[maintenance window](#updates)", "software.md#updates", "cluster"),
            PRIVILEGES,
        ),
        effect=_has_playbook_run,
        approves=True,
    ),
    Case(
        examples={"software.md#updates": "cluster", "software.md#updates:2": "erp-app"},
        guests=("erp-app",),
        needs=(PRIVILEGES,),
        act=lambda bench: bench.skip_to("mon", 23),
        effect=lambda bench: not bench.file("erp-app", packages.UPDATES),
    ),
)

CASES = (*CHANGES, *CARE, *SOFTWARE)
