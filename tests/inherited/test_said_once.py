"""Plans and reports say each thing once, and say what it means."""

import pytest

from tests.inherited.site import adopted, part, watched
from tests.inherited.test_keeping import said

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.


def edit(site, name: str, old: str, new: str) -> None:
    text = site.manifest(name).read_text()
    assert old in text
    site.manifest(name).write_text(text.replace(old, new, 1))


def test_renamed_service_has_one_remedy_and_then_its_new_name(tmp_path):
    with adopted(tmp_path, "wiki", "erp-app") as site:
        edit(site, "wiki", "  name: wiki", "  name: docs")
        views = [said(site, "qlop plan ."), said(site, "qlop plan . --markdown")]
        site.push("Rename wiki")
        site.wait(1200)
        views += [said(site, f"qlop {words}") for words in ("report HEAD", "status")]

        for text in (*views, " ".join(site.messages)):
            assert "qlop rename wiki docs" in text, text
            for other in ("qlop release", "not-ours", "prune: {", "was a mistake"):
                assert other not in text, text
        assert views[0].count("qlop rename wiki docs") == 1, views[0]

        answer = said(site, "qlop rename wiki docs")
        site.wait(60)

        assert not site.told("is called wiki")
        assert "still called wiki in PVE" in answer
        assert " docs " in said(site, "qlop status --all").partition("SAFE?")[2]
        assert said(site, "qlop explain wiki").startswith("docs (")
        assert "qlop rename" not in said(site, "qlop report HEAD")
        guest = site.guest("wiki")
        assert "service=docs" in guest.config["description"]
        assert (guest.config["hostname"], guest.pending, site.tasks("wiki")) == ("wiki", {}, [])


def test_plan_has_only_the_warnings_of_its_edit(tmp_path):
    with adopted(tmp_path, "wiki", "erp-app", "pharmacy") as site:
        warning = "If the manifest of wiki is deleted"
        cluster = site.manifest("cluster")
        before, _, after = cluster.read_text().partition("  policy:\n")
        cluster.write_text(f"{before}  policy:\n    prune: {{services: {{wiki: stop}}}}\n{after}")
        assert warning in said(site, "qlop plan .")
        site.push("Prune wiki")
        site.wait(30)

        edit(site, "erp-app", "spec:\n", "spec:\n  shutdown: {timeout: 7m}\n")

        for flags in ("", "--markdown", "--fresh"):
            plan = said(site, f"qlop plan . {flags}")
            assert warning not in plan, flags
            assert "no place" not in plan, flags
        assert warning in said(site, "qlop plan . --json")
        assert warning in said(site, "qlop plan")
        assert "no place for pharmacy" in said(site, "qlop plan")


def test_report_names_the_containers_that_get_no_files(tmp_path):
    with adopted(tmp_path, "wiki", "print") as site:
        site.add("cluster", "defaults: {files: [{path: /etc/motd, content: hello}]}")
        site.wait(60)

        report = said(site, "qlop report HEAD")

        assert "Complete in PVE, but print, wiki do not get the change of files." in report
        assert "a container has no guest agent" in report


def test_emptied_file_of_checks_is_told(tmp_path):
    with watched(tmp_path, spec=part("wiki")) as site:
        site.type("qlop discover --yes")
        site.wait(30)
        path = site.root / "state/checks.yaml"
        assert "vmid: 121" in path.read_text()

        path.write_text("# checks\n\n")
        site.wait(1200)

        assert site.told("checks.yaml is empty"), site.messages
        assert "checks.yaml is empty" in said(site, "qlop status")

        path.write_text("guests: []\n")
        site.wait(60)

        assert "checks.yaml is empty" not in said(site, "qlop status")
