"""A script answers by an option, and waits for nothing that only a person can bring about."""

import io
import json
import shlex
import sys

import pytest

from qlop.cli import main, options
from qlop.daemon.main import Daemon
from tests.guides.desk import _Screen
from tests.inherited.daemon_restart import meanwhile
from tests.inherited.restores import lose_node, running
from tests.inherited.site import adopted, part, watched
from tests.inherited.test_failback import changed, flat
from tests.inherited.test_waiting_commands import on_nas, place
from tests.simulated.pasted_block import paste

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

RESTORE = "qlop restore --node pve2 --node-is-off --json"
NEW = "--template debian-12-cloud --address dhcp --ssh-key none"


def piped(site, line, answer=None, limit_s=600):
    """Return the exit code, standard output and standard error. With ``answer``, a person types."""
    output, errors = io.StringIO(), io.StringIO()
    end_s = site.seconds + limit_s
    advance = site.cluster.advance

    def advance_in_time(now):
        assert site.seconds < end_s, f"`{line}` still waits"
        advance(now)

    site.sleep_through(0)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sys, "stdin", io.StringIO() if answer is None else _Screen(f"{answer}\n"))
        patch.setattr(sys, "stdout", output)
        patch.setattr(sys, "stderr", errors)
        patch.setattr(site.cluster, "advance", advance_in_time)
        code = main.outcome(shlex.split(line)[1:])
    print(f"$ {line}  # {code}\n{output.getvalue()[:2000]}{errors.getvalue()}")  # noqa: T201
    return code, output.getvalue(), errors.getvalue()


def with_container():
    return changed(part("erp-app", "print"), "erp-app", scsi0="nas:16")


def test_report_fails_until_the_agent_of_a_rebooted_vm_answers(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.wait(120)
        site.add("erp-app", "cpu: {cores: 3}")
        before = site.guest("erp-app").run
        site.type("qlop approve erp-app")
        hang = (
            lambda: site.guest("erp-app").run not in (before, None),
            lambda: site.do("guest 104 hang"),
        )
        with meanwhile(site, hang):
            code, said, _ = piped(site, "qlop report HEAD --wait 2m")
        assert (code, "agent does not answer" in said) == (3, True)

        site.do("guest 104 recover")
        assert piped(site, "qlop report HEAD --wait 5m")[0] == 0


def test_new_writes_the_same_file_after_enter_and_with_yes(tmp_path):
    with adopted(tmp_path, "wiki", "debian-12-cloud") as site:
        _, typed, asked = piped(site, f"qlop new web {NEW} --dry-run", answer="")
        _, scripted, _ = piped(site, f"qlop new web {NEW} --dry-run --yes")

        assert "Storage for a backup" in asked
        assert "storage: nas" in scripted
        assert scripted == typed.lstrip()


@pytest.mark.parametrize(("option", "answer"), [("--allow-restarts", None), ("", "yes")])
def test_one_answer_moves_a_container_away_and_back(tmp_path, option, answer):
    with adopted(tmp_path, spec=with_container()) as site:
        code, _, advice = piped(site, "qlop drain pve2 --json")
        assert (code, "--allow-restarts" in advice) == (3, True)
        assert place(site, "print") == ("pve2", True)

        assert piped(site, f"qlop drain pve2 {option}", answer)[0] == 0
        assert site.guest("print").node != "pve2"

        assert piped(site, "qlop revoke pve2")[0] == 0
        assert place(site, "print") == ("pve2", True)


def test_allowed_restart_applies_no_pending_value(tmp_path):
    with adopted(tmp_path, "print") as site:
        site.in_gui("print", "PUT", "/config", tty="4")
        site.wait(60)

        code, said, _ = piped(site, "qlop drain pve2 --allow-restarts")

        assert (code, "qlop approve print" in said) == (3, True)
        assert place(site, "print") == ("pve2", True)


def lose_quorum(site):
    site.do("node pve3 down")
    site.do("node pve1 down", wait_s=120)


def only_plan(site):
    site.stop_daemon()
    daemon = Daemon(options.settings_of(site.root / "qlop.yaml", None), act=False)
    site.exchange_daemon(daemon, site._loop.create_task(daemon.run()))  # noqa: SLF001
    site.wait(30)


@pytest.mark.parametrize(("accident", "reason"), [(lose_quorum, "quorum"), (only_plan, "dry-run")])
def test_drain_ends_if_nothing_can_move(tmp_path, accident, reason):
    with adopted(tmp_path, spec=on_nas("erp-app")) as site:
        accident(site)

        code, _, why = piped(site, "qlop drain pve2 --json", limit_s=300)

        assert (code, reason in why) == (3, True)
        assert site.guest("erp-app").node == "pve2"


@pytest.mark.parametrize("enter", [adopted, watched])
def test_restore_of_a_node_hands_its_block_to_a_script(tmp_path, enter):
    with enter(tmp_path, spec=on_nas("erp-app")) as site:
        site.do("node pve2 down", wait_s=200)

        code, document, advice = piped(site, RESTORE, limit_s=120)
        assert (code, "run this command again" in advice.lower()) == (3, True)
        assert paste(site.cluster, json.loads(document)["block"], wait=site.wait).status == 0

        assert piped(site, RESTORE)[0] == 0
        assert [guest.node != "pve2" for guest in running(site, "erp-app")] == [True]


@pytest.mark.parametrize("has_daemon", [True, False])
def test_failback_hands_its_block_to_a_script_and_then_waits_for_the_start(tmp_path, has_daemon):
    line = "qlop failback pve2 --yes --json"
    with adopted(tmp_path, "print") as site:
        site.type("qlop backup print --storage nas")
        lose_node(site, "pve2")
        site.sleep_through(400)
        site.do("node pve2 up", wait_s=120)
        if not has_daemon:
            site.stop_daemon()

        code, document, _ = piped(site, line, limit_s=120)
        assert (code, len(json.loads(document)["left"])) == (3, 1)
        pasted = paste(site.cluster, json.loads(document)["block"], "pve2", wait=site.wait)
        assert pasted.status == 0

        assert piped(site, line)[0] == 0
        assert place(site, "print") == ("pve2", True)


def test_question_stays_out_of_the_json(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.in_gui("erp-app", "PUT", "/config", sockets="2")
        site.wait(60)

        _, document, asked = piped(site, "qlop restart erp-app --json --no-wait", "y")

        assert "pending values?" in asked
        assert json.loads(document)


def test_backup_by_tag_fails_for_a_guest_that_it_leaves_out(tmp_path):
    with adopted(tmp_path, "wiki", "dns") as site:
        for name in ("wiki", "dns"):
            site.add(name, "tags: [small]")
        site.wait(60)
        site.type("qlop release dns")

        said = site.type("qlop backup --tag small --storage nas", terminal=False)

        assert (site.exit_code, "Done: 1 of 2 guests" in flat(said)) == (3, True), said
