"""Notes often contain passwords. They stay in PVE, and only those who may operate read them."""

import pytest

from qlop.daemon.web import hidden_notes, queries
from qlop.model.guest.owner_mark import strip_mark
from tests.inherited.site import InheritedSite, adopted
from tests.inherited.test_bug_in_a_view import get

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


def test_restore_brings_back_the_notes_of_its_backup(tmp_path):
    with adopted(tmp_path, "lis") as site:
        edit(site, IN_PVE)
        site.as_root(
            f"pvesh create /nodes/{site.guest('lis').node}/vzdump --vmid 106 --storage nas",
            wait_s=300,
        )
        old = site.guest("lis").vmid

        site.type("qlop restore lis --swap --yes --wait")

        (new,) = (guest for vmid, guest in site.cluster.world.guests.items() if vmid != old)
        assert strip_mark(new.config["description"]) == IN_PVE
