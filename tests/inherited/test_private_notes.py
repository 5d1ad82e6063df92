"""Notes often contain passwords. They stay in PVE, and only those who may operate read them."""

import re
from dataclasses import replace

import pytest

from qlop.daemon.web import hidden_notes, queries
from qlop.model.guest.owner_mark import strip_mark
from tests.inherited.site import InheritedSite, adopted, part
from tests.inherited.test_bug_in_a_view import get
from tests.inherited.test_replacements import edit as edit_manifests

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

IN_PVE, IN_GIT = "erpadmin / Hunter2", "Wachtwoord: Tulip7"
OF_PAGE = ("overview", "guest", "services", "service", "plan", "events", "changes", "reports")


def notes(site: InheritedSite) -> str:
    return strip_mark(site.guest("lis").config["description"])


def edit(site: InheritedSite, text: str) -> None:
    whole = site.guest("lis").config["description"]
    site.in_gui("lis", "PUT", "/config", description=whole.replace(notes(site), text))
    site.wait(60)


def commit(site: InheritedSite, text: str) -> None:
    site.add("lis", f"description: '{text}'")
    site.wait(60)


def test_edited_notes_match_and_a_commit_asks_before_it_overwrites_them(tmp_path):
    with adopted(tmp_path, "lis") as site:
        commit(site, "First")
        assert notes(site).startswith("Laboratory system")
        assert "This overwrites the notes in PVE" in " ".join(site.type("qlop plan").split())
        site.type("qlop approve lis", "y")
        site.wait(60)
        commit(site, "Second")
        assert notes(site) == "Second"

        edit(site, IN_PVE)
        site.type("qlop plan --strict")
        assert (site.exit_code, notes(site)) == (0, IN_PVE)

        commit(site, "Third")
        assert notes(site) == IN_PVE
        for command in ("plan", "plan --json", "plan --markdown", "explain lis", "status"):
            assert "Hunter2" not in site.type(f"qlop {command}")
        assert "Hunter2" not in repr(site.view().records()) + str(site.messages)

        site.revert()
        site.wait(60)
        assert not site.view().plan.awaiting_approval
        assert notes(site) == IN_PVE


def test_no_route_gives_notes_to_a_caller_who_may_only_read(tmp_path, monkeypatch):
    with adopted(tmp_path, "lis") as site:
        site.add("lis", f"{{description: '{IN_GIT}', changes: {{byHand: undo}}}}")
        site.wait(60)
        edit(site, IN_PVE)
        site.add("lis", f"{{description: '{IN_GIT}8', changes: {{fields: {{description: ask}}}}}}")
        site.wait(60)
        assert "Tulip7" in site.type("qlop explain lis")
        assert "Hunter2" in site.type("qlop history lis")
        # Virtual time has no port, so the socket stands in for such a caller.
        monkeypatch.setattr(hidden_notes, "may_read", lambda _caller: False)
        routes = [route.removeprefix("GET ") for route in queries.ROUTES if "{" not in route]
        paths = [f"{path}?as=lines" for path in routes if path != "/fleet"]
        paths += ["/explain/lis?as=lines", "/history/lis?as=lines", "/metrics"]
        paths += [f"/page/{view}?name=lis" for view in OF_PAGE]

        for path in paths:
            answer = get(site, path)
            assert "Hunter2" not in answer, path
            assert "Tulip7" not in answer, path
        get(site, "/page/patch?name=lis&undone", 403)


def test_no_plan_shows_the_notes_that_a_revert_brings_back(tmp_path):
    with adopted(tmp_path, "lis") as site:
        edit(site, IN_PVE)
        site.add("lis", "{description: Lab, changes: {fields: {description: ask}}}")
        site.wait(60)
        site.type("qlop approve lis", "y")
        site.wait(60)

        site.add("lis", "description: null")
        site.wait(60)

        assert "description" in site.type("qlop plan")
        assert_private(site)
        site.type("qlop approve lis", "y")
        site.wait(60)
        assert notes(site) == IN_PVE


def assert_private(site: InheritedSite) -> None:
    for command in ("plan", "plan --json", "plan --markdown", "status", "status --json"):
        assert "Hunter2" not in site.type(f"qlop {command}"), command
    assert "Hunter2" not in repr(site.view().records()) + str(site.messages)


def notes_of_running(site: InheritedSite, name: str) -> dict[int, str]:
    return {
        vmid: strip_mark(guest.config["description"])
        for vmid, guest in site.cluster.world.guests.items()
        if guest.is_running and name in {guest.config.get("name"), guest.config.get("hostname")}
    }


@pytest.mark.parametrize("is_declared", [False, True])
def test_restore_brings_back_the_notes_of_its_backup(tmp_path, is_declared):
    with adopted(tmp_path, "lis") as site:
        if is_declared:
            commit(site, notes(site).partition("\n")[0])
        edit(site, IN_PVE)
        site.as_root(
            f"pvesh create /nodes/{site.guest('lis').node}/vzdump --vmid 106 --storage nas",
            wait_s=300,
        )

        site.type("qlop restore lis --swap --yes --wait")
        site.sleep_through(300)

        ((vmid, text),) = notes_of_running(site, "lis").items()
        assert (vmid != 106, text) == (True, IN_PVE)


def test_notes_of_a_restored_guest_can_be_deleted_and_declared(tmp_path):
    with adopted(tmp_path, "lis") as site:
        edit(site, IN_PVE)
        site.type("qlop backup lis --storage nas")
        site.type("qlop restore lis --swap --yes")
        site.sleep_through(300)
        (vmid,) = notes_of_running(site, "lis")
        guest = site.cluster.world.guests[vmid]

        emptied = guest.config["description"].replace(IN_PVE, "")
        site.in_api("PUT", f"/nodes/{guest.node}/qemu/{vmid}/config", description=emptied)
        site.sleep_through(120)
        assert notes_of_running(site, "lis") == {vmid: ""}

        commit(site, "Lab")
        assert notes_of_running(site, "lis") == {vmid: "Lab"}


@pytest.mark.parametrize("is_deleted", [False, True])
def test_guest_that_root_restores_gets_its_notes_from_qlop(tmp_path, is_deleted):
    spec = part("print")
    guests = [replace(one, config=one.config | {"description": IN_PVE}) for one in spec.guests]
    with adopted(tmp_path, spec=replace(spec, guests=guests)) as site:
        if is_deleted:  # A bind mount makes the command overwrite the notes.
            site.guest("print").config["mp5"] = "/srv/scans,mp=/scans"
        site.as_root("pvesh create /nodes/pve2/vzdump --vmid 122 --storage nas", wait_s=300)
        if is_deleted:
            site.as_root("pct stop 122", "pve2", wait_s=10)
            site.as_root("pct destroy 122", "pve2", wait_s=300)
        site.type(f"qlop restore print --yes --no-wait{'' if is_deleted else ' --swap'}")
        site.sleep_through(120)
        assert_private(site)

        found = re.search(r"as root on (\w+): `(.*?)`", " ".join(site.type("qlop status").split()))
        for command in found[2].split(" && "):
            site.as_root(command, found[1], wait_s=450)

        in_pve = site.cluster.world.guests
        (new,) = (one for vmid, one in in_pve.items() if is_deleted or vmid != 122)
        assert strip_mark(new.config["description"]) == IN_PVE
        assert_private(site)


@pytest.mark.parametrize(
    ("before", "in_pve", "after", "expected"),
    [
        pytest.param("null", IN_PVE, "null", IN_PVE, id="no-description"),
        pytest.param("First", IN_PVE, "First", IN_PVE, id="edited-description"),
        pytest.param("First", "", "Second", "Second", id="text-of-the-manifest"),
    ],
)
def test_replacement_gets_the_notes_that_people_wrote(tmp_path, before, in_pve, after, expected):
    with adopted(tmp_path, "wiki", "debian-12-cloud", keeps=True) as site:
        site.in_gui("debian-12-cloud", "POST", "/clone", newid="9001", name="newer", full="1")
        site.sleep_through(120)
        site.in_gui("newer", "POST", "/template")
        site.type("qlop new db --template debian-12-cloud --ssh-key none --backup none --yes")
        site.push("Add db")
        site.add("db", f"description: {before}")
        site.type("qlop report HEAD --wait 10m")
        old = site.guest("db")
        if in_pve:
            own_lines = old.config["description"].removeprefix(before)
            site.in_gui("db", "PUT", "/config", description=f"{in_pve}\n\n{own_lines.strip()}")
            site.sleep_through(400)

        edit_manifests(site, "debian-12-cloud", "newer")
        site.add("db", f"description: {after}")
        site.wait(60)
        site.type("qlop approve db --yes")
        site.sleep_through(600)

        ((vmid, text),) = notes_of_running(site, "db").items()
        assert (vmid != old.vmid, text) == (True, expected)
        assert not site.view().plan.awaiting_approval
        assert_private(site)
