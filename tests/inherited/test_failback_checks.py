"""`qlop failback` frees old disks only on a result of all checks, with and without a daemon."""

import contextlib
from uuid import UUID

import pytest

from tests.inherited.site import adopted, part, watched
from tests.inherited.test_failback import (
    FAILBACK,
    back_up,
    changed,
    flat,
    lose_node,
    pasted,
    volumes,
)
from tests.inherited.test_failback_agents import IN_SCRIPT, replace_after_node_death
from tests.inherited.test_reported_checks import checks_file

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # Each has a daemon.

APP = "erp-app"
DISCOVERED = "{http: {port: 80}, interval: 30s, startPeriod: 5m}"
REPORTING = DISCOVERED.replace("5m", "5m, reportOnly: true")
IN_MANIFEST = {
    "deciding": "{http: {port: 80}}",
    "reporting": REPORTING,
    "mixed": f"{{agent: true}}, {REPORTING}",
    "command": "{command: 'true'}",
}


@contextlib.contextmanager
def replaced(root, kind):
    """Yield the site after the return of pve2, and the VMID of the guest in place of guest 104."""
    privileges = ["AGENT_COMMANDS"] if kind == "command" else []
    entered = (
        watched(root, APP) if kind == "watched" else adopted(root, APP, privileges=privileges)
    )
    with entered as site:
        if kind == "watched":
            uuid = site.guest(APP).config["smbios1"].partition("uuid=")[2]
            checks_file(site).write_text(
                f"guests: [{{vmid: 104, id: 'uuid:{uuid}', health: [{DISCOVERED}]}}]"
            )
        else:
            site.add(APP, f"health: [{IN_MANIFEST[kind]}]")
        site.wait(60)
        yield site, replace_after_node_death(site)


def free(site, flags=""):
    """Run the command as a script, and paste its block. Return what it has said."""
    said = site.type(f"{IN_SCRIPT} --no-wait {flags}", terminal=False)
    if "( node=" in said:
        assert pasted(site, said).status == 0
    return flat(said)


def assert_kept(site, flags=""):
    said = free(site, flags)
    assert volumes(site, 104) != [], said
    assert site.exit_code == 3
    return said


def assert_freed(site, flags=""):
    said = free(site, flags)
    assert volumes(site, 104) == [], said
    return said


@pytest.mark.parametrize("kind", ["deciding", "reporting", "mixed", "watched"])
def test_old_disks_stay_until_the_application_answers(tmp_path, kind):
    with replaced(tmp_path, kind) as (site, vmid):
        site.do(f"guest {vmid} app wrong")
        assert "http :80" in assert_kept(site)  # The daemon has not noticed it yet.
        site.sleep_through(200)
        assert "fails its health checks" in assert_kept(site)
        site.stop_daemon()
        assert "fails its health checks" in assert_kept(site)
        if kind != "watched":
            assert_kept(site, f"--works {vmid}")

        site.do(f"guest {vmid} recover")

        assert "unknown" not in assert_freed(site)


def test_one_good_answer_does_not_override_the_daemon(tmp_path):
    with replaced(tmp_path, "reporting") as (site, vmid):
        site.do(f"guest {vmid} app wrong", wait_s=305)
        site.do(f"guest {vmid} recover")

        assert "fails its health checks" in assert_kept(site)

        site.sleep_through(90)
        assert_freed(site)


def test_silent_check_gets_the_result_of_the_daemon_or_needs_the_word_of_a_person(tmp_path):
    with replaced(tmp_path, "reporting") as (site, vmid):
        site.do(f"guest {vmid} hang-app", wait_s=400)
        assert "does not work" in assert_kept(site, f"--works {vmid}")

        site.stop_daemon()

        assert f"`--works {vmid}`" in assert_kept(site)
        assert_freed(site, f"--works {vmid}")


def test_check_that_only_the_daemon_can_run_gets_its_result(tmp_path):
    with replaced(tmp_path, "command") as (site, vmid):
        site.stop_daemon()
        assert f"`--works {vmid}`" in assert_kept(site)

        site.start_daemon()
        site.wait(60)

        assert_freed(site)


def test_checks_that_do_not_run_are_no_result(tmp_path):
    with replaced(tmp_path, "watched") as (site, vmid):
        entries = checks_file(site).read_text()
        checks_file(site).write_text("guests: [")
        assert "checks.yaml" in assert_kept(site)

        checks_file(site).write_text(entries)
        site.cluster.world.guests[vmid].config["smbios1"] = f"uuid={UUID(int=vmid)}"
        back_up(site)

        assert f"`qlop discover {vmid}`" in assert_kept(site)
        assert_freed(site, f"--works {vmid}")


def test_guest_whose_application_fails_at_home_is_not_done(tmp_path):
    spec = changed(part("intranet"), "intranet", scsi0="nas:16,format=qcow2", ide2="nas:cloudinit")
    with adopted(tmp_path, spec=spec) as site:
        site.add("intranet", "health: [{http: {port: 80}, reportOnly: true}]")
        site.wait(60)
        lose_node(site)
        site.do("node pve2 up", wait_s=90)
        site.do(f"guest {site.guest('intranet').vmid} app wrong")

        said = flat(site.type(f"{FAILBACK} --yes"))

        assert (site.guest("intranet").node, site.exit_code) == ("pve2", 3), said
        assert "intranet: It runs on pve2, but it is not healthy: http :80" in said
        assert "Done:" not in said
