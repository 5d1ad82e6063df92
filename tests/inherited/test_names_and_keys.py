"""qlop accepts the names that PVE and git accept, and gives the real reason of git and ssh."""

import pytest

from tests.adapters.remote import sshd
from tests.inherited.site import adopted
from tests.inherited.test_protected_branch import BRANCH, branches, edit, protected, shown

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # Each has a daemon.


def test_branch_with_any_letters_is_planned(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.edit("erp-app", "memory: 1GiB")
        site.type("git commit -qam Shrink")

        for name in ("größe-erhöhen", "überall", "fix(wiki)/memory", "ani's-change"):
            site.type(f'git push -q origin "HEAD:refs/heads/{name}"')
            assert "memory" in shown(site, f'qlop plan --revision "{name}"')


def test_branch_that_blocks_those_of_qlop_is_named(tmp_path):
    with protected(tmp_path) as site:
        site.type("git push -q origin main:refs/heads/qlop 2>/dev/null")
        edit(site, tags="billing")
        assert "Rename or delete the branch qlop on the git server." in shown(site)

        site.type("git push -q origin :qlop 2>/dev/null")
        site.sleep_through(900)
        assert branches(site) == [BRANCH]


def test_key_that_ssh_cannot_load_is_named(tmp_path):
    (server := tmp_path / "server").mkdir()
    with adopted(tmp_path, "erp-app") as site, sshd.listening(server, "restrict") as running:
        running.key_file.write_text(running.key_file.read_text().rstrip())
        url = f"ssh://{running.login().user}@127.0.0.1:{running.port}{tmp_path}/cluster.git"
        over_ssh = f"'{url}', key_file: {running.key_file}, known_hosts: {running.known_hosts}"
        settings = tmp_path / "qlop.yaml"
        settings.write_text(settings.read_text().replace(f"{tmp_path}/cluster.git", over_ssh))
        site.stop_daemon()
        site.start_daemon()

        status = site.type("qlop status")
        plan = site.type("qlop plan --fresh", fails=True)
        doctor = site.type("qlop doctor", fails=True)

    for text in (status, plan, doctor):
        assert "ssh can't load the private key" in " ".join(text.split())
        assert "deploy key" not in text
