"""The buttons for a guest that people create, delete or restore in the GUI, through their route."""

from datetime import timedelta

import pytest

from pvesim.accidents import colleague
from pvesim.accidents.colleague import Step
from qlop.cli import options
from qlop.cli.client import daemon_client
from qlop.model.desired.offer import OUTDATED
from qlop.model.orders.orders import Claim
from qlop.reporting.render.page import answers, guest_buttons, guests, overview
from qlop.reporting.render.status.situation import situation_of
from tests.inherited.answers import probe
from tests.inherited.restores import backups_of
from tests.inherited.site import adopted
from tests.inherited.test_order_checks import head, post_order

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.


def send(site, request, shown=None):
    """Open a dialog, or confirm the one that was ``shown``."""
    if shown is not None:
        assert not shown.get("error") and not shown["problem"], shown  # noqa: PT018
        request = {**request, "write": True, "reason": "", "seen": shown["version"]}
    socket = options.socket_of(site.root / "qlop.yaml", None)
    return daemon_client.send(socket, request, "keep", timeout_s=300).document


def press(site, request):
    shown = send(site, request)
    done = send(site, request, shown)
    assert done.get("problem") == "", done
    site.sleep_through(30)
    return shown


def situation(site):
    view = site.view()
    return situation_of(view.status, view.inputs, now=view.now, is_old=False)


def page(site):
    return overview.overview(situation(site), guests.Filter())


def questions(site):
    rows = page(site)["parts"]["needs_you"]["rows"]
    return [note["message"] for row in rows for note in row["notes"]]


def buttons(site):
    rows = page(site)["parts"]["needs_you"]["rows"]
    return [(answer["kind"].value, answer["name"]) for row in rows for answer in row["answers"]]


def stays_calm(site, seconds):
    for _ in range(seconds // 2):
        site.sleep_through(2)
        assert not probe(site)
        assert page(site)["outages"]["rows"] == []


def clone(site, source, vmid, name):
    site.in_gui(source, "POST", "/clone", newid=str(vmid), name=name, full="1")
    while site.cluster.world.guests[vmid].config.get("lock"):
        site.sleep_through(30)


@pytest.mark.parametrize(
    ("name", "purge", "pace"),
    [
        ("erp-db", "1", "slow"),
        ("wiki", "0", "at once"),
        ("pacs", "1", "unseen"),
    ],
)
def test_deletion_after_a_shutdown_is_one_question(tmp_path, name, purge, pace):
    with adopted(tmp_path, name, "dns", keeps=True) as site:
        site.in_gui(name, "PUT", "/config", delete="protection")
        vmid, path = site.guest(name).vmid, colleague.path_of(site.guest(name))
        backups, before = backups_of(site, vmid), questions(site)
        steps = [
            Step(method="POST", path=f"{path}/status/shutdown"),
            Step(method="DELETE", path=path, params={"purge": purge}),
        ]
        if pace == "unseen":
            site.stop_daemon()
        for part in [steps] if pace == "at once" else [steps[:1], steps[1:]]:
            colleague.act(site.cluster, "budi@pve", part)
            if pace == "unseen":
                site.wait(90)
            else:
                stays_calm(site, 90)
        if pace != "unseen":
            site.stop_daemon()
        site.start_daemon()
        site.sleep_through(120)
        stays_calm(site, 2)

        assert vmid not in site.cluster.world.guests
        assert len({*questions(site)} - {*before}) == 1, questions(site)
        assert buttons(site) == [("restore", name), ("forget", name)]
        assert not any(day.down for day in site.view().uptime.of([name], site.now(), "UTC"))
        assert site.told("is missing") == site.told("is not running") == []
        (message,) = [sent for sent in site.sent if "budi@pve deleted it" in sent.body]
        assert message.kind == "warning"

        shown = press(site, {"forget": name})
        site.sleep_through(120)

        assert "no backup is deleted" in shown["summary"]
        assert (f"still lists guest {vmid}" in str(shown["notes"])) is (purge == "0")
        site.type("git pull -q")
        assert not site.manifest(name).exists()
        assert {*questions(site)} <= {*before}
        assert name not in str(page(site)["parts"]["needs_you"])
        assert backups_of(site, vmid) == backups != []


def test_guest_that_no_person_has_stopped_is_an_outage(tmp_path):
    with adopted(tmp_path, "erp-app", "wiki", "dns", keeps=True) as site:
        site.stop_daemon()
        site.do("guest 104 crash")
        site.in_gui("erp-app", "DELETE")
        site.in_gui("wiki", "POST", "/status/stop")
        site.do("guest 121 forget")
        site.start_daemon()
        site.sleep_through(60)

        assert [row["subject"] for row in page(site)["outages"]["rows"]] == ["erp-app", "wiki"]
        assert "may still exist" in send(site, {"forget": "wiki"})["problem"]
        assert "not report dns as deleted" in site.type("qlop forget dns --yes", fails=True)
        assert [*site.cluster.world.guests] == [120]


def test_adoption_is_of_the_guest_that_was_shown(tmp_path):
    with adopted(tmp_path, "erp-app", "debian-12-cloud", keeps=True) as site:
        clone(site, "debian-12-cloud", 130, "shop")
        shown = send(site, {"adopt": 130})
        site.in_gui("shop", "DELETE")
        clone(site, "erp-app", 130, "shop")
        assert "service=erp-app" in site.guest("shop").config["description"]
        assert send(site, {"adopt": 130}, shown)["error"] == OUTDATED

        press(site, {"adopt": 130})

        assert "service=shop" in site.guest("shop").config["description"]
        assert "service=erp-app" not in site.guest("shop").config["description"]

        site.do("guest 104 reuse crm by budi@pve", wait_s=90)
        offered = send(site, {"adopt": 104})["answers"]
        assert [answer["kind"] for answer in offered] == ["forget", "restore"]
        site.type("qlop forget erp-app", "erp-app")
        press(site, {"adopt": 104})
        assert "service=crm" in site.guest("crm").config["description"]


def test_adoption_offers_its_patch_if_qlop_may_not_write(tmp_path):
    with adopted(tmp_path, "dns") as site:
        site.in_gui("dns", "POST", "/snapshot", snapname="base")
        site.in_gui("dns", "POST", "/clone", newid="130", hostname="dns2", snapname="base")
        site.sleep_through(120)
        site.in_gui("dns2", "PUT", "/config", net0="name=eth0,bridge=vmbr0,ip=dhcp")
        shown = send(site, {"adopt": 130})
        refused = send(site, {"adopt": 130}, shown)
        assert (bool(refused["refusal"]), refused["is_ordered"]) == (True, False)

        (tmp_path / "patch").write_text(shown["diff"])
        site.type(f"git apply {tmp_path}/patch")
        site.push("Add dns2")
        site.sleep_through(30)
        assert buttons(site) == [("adopt", "dns2")]
        press(site, {"adopt": 130})

        assert "service=dns2" in site.guest("dns2").config["description"]


def test_guest_that_is_restored_under_another_vmid_can_be_claimed(tmp_path):
    name = "erp-app"
    with adopted(tmp_path, name) as site:
        old = site.guest(name).vmid
        site.do(f"guest {old} delete by budi@pve", wait_s=60)
        for vmid in (130, 131):
            site.do(f"restore {old} as {vmid} by budi@pve", wait_s=200)
        press(site, {"not-ours": 131})
        assert [kind for kind, _ in buttons(site)] == ["claim", "not-ours", "forget"]

        shown = press(site, {"claim": 130, "name": name})
        site.sleep_through(60)

        restored = site.cluster.world.guests
        assert shown["lines"][0].partition("@")[0] in restored[130].config["description"]
        assert "service=" not in restored[131].config.get("description", "")
        assert f"lists guest {old}" in str(shown["notes"])
        assert "Datacenter > Backup" in str(shown["notes"]).partition("for root")[0]
        assert "can't tell" not in str(shown["notes"])
        assert buttons(site) == []
        assert "can't change a VMID" not in str(questions(site))


def test_backup_from_before_the_adoption_is_claimed_only_as_it_was_shown(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        site.do("restore 121 by budi@pve", wait_s=200)
        assert "'claim'" in str(page(site))
        claim = {"claim": 121, "name": "wiki"}
        shown = send(site, claim)
        site.in_gui("wiki", "PUT", "/config", net0="name=eth0,bridge=vmbr0,ip=dhcp")
        assert send(site, claim, shown)["error"] == OUTDATED
        assert "service=" not in site.guest("wiki").config.get("description", "")

        press(site, claim)

        assert "service=wiki" in site.guest("wiki").config["description"]

        site.in_gui("wiki", "PUT", "/config", delete="description")
        site.sleep_through(120)
        assert "description" not in site.guest("wiki").config
        assert site.view().status.orders == ()
        press(site, claim)
        assert "service=wiki" in site.guest("wiki").config["description"]


def test_claim_starts_no_copy_beside_one_that_runs(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.do("guest 104 delete by budi@pve", wait_s=60)
        for vmid in (130, 131):
            site.do(f"restore 104 as {vmid} by budi@pve", wait_s=200)
        copies = site.cluster.world.guests
        site.as_root("qm start 130", copies[130].node)

        assert "guest 130 may be erp-app too" in site.type("qlop claim erp-app 131", fails=True)
        assert "guest 130" in send(site, {"claim": 131, "name": "erp-app"})["error"]
        hardware_id = site.view().inputs.observed.guests[131].config.value.hardware_id
        fields = head(site, "claim", timedelta(hours=1))
        claim = Claim(**fields, service="erp-app", index=1, vmid=131, hardware_id=hardware_id)
        assert "guest 130" in post_order(site, claim).message
        press(site, {"claim": 130, "name": "erp-app"})

        assert "service=erp-app" in copies[130].config["description"]
        assert (copies[130].is_running, copies[131].is_running) == (True, False)


def test_deletion_of_a_hung_vm_ends_no_outage(tmp_path):
    with adopted(tmp_path, "erp-app", "dns", keeps=True) as site:
        site.do("guest 104 hang", wait_s=600)
        site.in_gui("erp-app", "POST", "/status/stop")
        site.sleep_through(90)
        site.in_gui("erp-app", "DELETE")
        site.sleep_through(60)
        site.stop_daemon()
        site.start_daemon()
        site.sleep_through(180)

        assert probe(site)
        assert site.told("Resolved: Guest erp-app") == []
        press(site, {"forget": "erp-app"})
        assert not probe(site)


@pytest.mark.parametrize("before", ["shutdown", "crash", "hang"])
def test_conversion_to_a_template_has_a_button(tmp_path, before):
    with adopted(tmp_path, "erp-app", "dns", keeps=True) as site:
        if before == "crash":
            site.stop_daemon()
            site.do("guest 104 crash")
            site.in_gui("erp-app", "POST", "/template")
            site.start_daemon()
        elif before == "hang":
            site.do("guest 104 hang", wait_s=600)
            site.in_gui("erp-app", "POST", "/status/stop")
            site.sleep_through(90)
            site.in_gui("erp-app", "POST", "/template")
        else:
            site.do("guest 104 template by budi@pve", wait_s=0)
            stays_calm(site, 120)
            assert buttons(site) == [("forget", "erp-app")]
            assert (
                len([text for text in questions(site) if "template" in text or "budi" in text])
                == 1
            )
        site.sleep_through(180)

        now = situation(site)
        assert bool(probe(site)) is (before != "shutdown")
        (button,) = answers.of_names(now, ["erp-app"])
        assert (button["kind"].value, button["is_converted"]) == ("forget", True)
        record = now.records.of(now.status.guest_named("erp-app"))
        assert guest_buttons.snapshot_target(record) is None
        press(site, {"forget": "erp-app"})
        assert not probe(site)
        assert site.guest("erp-app").config["template"]


def test_guest_without_a_backup_has_no_restore_button(tmp_path):
    with adopted(tmp_path, "dns", "debian-12-cloud", keeps=True) as site:
        clone(site, "debian-12-cloud", 130, "shop")
        press(site, {"adopt": 130})
        site.in_gui("shop", "DELETE")
        site.sleep_through(120)

        assert backups_of(site, 130) == []
        assert buttons(site) == [("forget", "shop")]


def test_offer_of_a_restore_says_that_it_needs_root(tmp_path):
    with adopted(tmp_path, "print", "wiki") as site:
        site.do("guest 121 delete by budi@pve")
        site.do("guest 122 delete by budi@pve", wait_s=90)
        now = site.now()
        head = {"id": "x", "at": now, "by": "ani", "reason": "", "until": now + timedelta(hours=1)}

        offer = site.daemon.control.offer_restore  # Only the page has a route to it
        assert offer(head, "wiki").warnings == ()
        (warning,) = offer(head, "print").warnings
        assert "Sys.Modify" in warning
        assert "Backups > Restore" in warning


def test_typo_in_a_new_commit_stops_no_backup_and_no_restore(tmp_path):
    with adopted(tmp_path, "erp-app", "dns") as site:
        site.manifest("dns").write_text(site.manifest("dns").read_text() + "  memroy: 3\n")
        site.push("Edit dns")
        before = backups_of(site, 104)

        site.type("qlop backup erp-app --storage nas")
        assert len(backups_of(site, 104)) == len(before) + 1
        site.do("guest 104 delete by budi@pve", wait_s=60)
        site.type("qlop restore erp-app --yes")

        assert site.guest("erp-app").is_running
        site.do("node pve2 down", wait_s=400)
        assert "erp-app" in site.type("qlop restore --node pve2 --dry-run")
