"""Let a bare repository protect ``main`` from qlop, and print links as a forge does."""

from pathlib import Path

LINKS = "https://git.example.org/it/cluster/pulls/new/"
# qlop runs git with settings of its own, and the hooks of a local repository inherit them.
_BEFORE = """#!/bin/sh
case "$GIT_CONFIG_GLOBAL" in */config) [ -e "$HOME/lock" ] || exit 0;; *) exit 0;; esac
read old new ref
echo "${ref#refs/heads/}" >>pushes
if [ "$ref" = refs/heads/main ]; then
    echo "error: Not allowed to push to protected branch main"
    exit 1
fi
"""
_AFTER = f"""#!/bin/sh
read old new ref
[ "$ref" != refs/heads/main ] || exit 0
echo "Create a new pull request for '${{ref#refs/heads/}}':"
echo "  {LINKS}${{ref#refs/heads/}}"
"""


def protect(repository: Path) -> None:
    (repository / "hooks").mkdir(exist_ok=True)
    (repository / "pushes").touch()
    for name, script in (("pre-receive", _BEFORE), ("post-receive", _AFTER)):
        (repository / "hooks" / name).write_text(script)
        (repository / "hooks" / name).chmod(0o755)


def pushes(repository: Path) -> list[str]:
    """Return the branch of each push that qlop has tried."""
    return (repository / "pushes").read_text().split()
