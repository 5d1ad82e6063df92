"""`qlop restore` refuses options that do not fit together, before it reads anything."""

import pytest

from qlop.cli import main


@pytest.mark.parametrize(
    ("arguments", "problem"),
    [
        ("", "name a guest, or use either"),
        ("web --all", "name a guest, or use either"),
        ("--all --node pve1", "name a guest, or use either"),
        ("--all --swap", "need the name of a guest"),
        ("--all --undo", "need the name of a guest"),
        ("--file /etc/hosts", "--file needs a guest"),
        *(
            (f"web --file /etc/hosts {option}", "--file needs a guest")
            for option in (
                "--storage nas",
                "--swap",
                "--undo",
                "--no-wait",
                "--reason x",
            )
        ),
        ("web --skip db", "need --all or --node"),
        ("web --empty db", "need --all or --node"),
        ("web --old-servers-off", "need --all or --node"),
        ("web --keep-disks web", "need --node or --swap"),
        ("web --undo --from-backup web", "need --node or --swap"),
        ("web --swap --from-replica web", "need --node"),
        ("web --swap --not-replaced web", "need --node"),
        ("web --dry-run", "--dry-run needs"),
        ("web --dry-run --swap --json", "--dry-run needs"),
        ("web --undo --dumps", "use --dumps or --undo"),
        ("web --undo --swap", "use --swap or --undo"),
        ("web --undo --from nas", "--undo takes no backup"),
    ],
)
def test_options_that_do_not_fit_are_refused(capsys, arguments, problem):
    assert main.outcome(["restore", *arguments.split()]) != 0
    assert problem in "".join(capsys.readouterr())
