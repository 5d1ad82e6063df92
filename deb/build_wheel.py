"""Build the wheel from the files that git tracks, so that one commit always gives one wheel."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

_SHIPPED = ("qlop", "systemd", "prometheus", "docs", "desired-state", "grafana", "rsyslog")


def build(checkout: Path, work: Path) -> None:
    """Write the wheel into ``work``. Afterwards, ``work/source`` has its source."""
    source = work / "source"
    if _has_commit(checkout):
        _copy_tracked(checkout, source)
    else:
        _warn("git can't read a commit here. This build uses all files, and is not reproducible.")
        source.symlink_to(checkout)
    command = [sys.executable, "-BIm", "hatchling", "build", "-t", "wheel", "-d", str(work)]
    done = subprocess.run(command, cwd=source, capture_output=True, text=True, check=False)  # noqa: S603
    if done.returncode:
        sys.exit(done.stdout + done.stderr)


def _has_commit(checkout: Path) -> bool:
    try:
        return (checkout / ".git").exists() and bool(_git(checkout, "rev-parse", "HEAD"))
    except OSError, subprocess.CalledProcessError:
        return False


def _copy_tracked(checkout: Path, source: Path) -> None:
    """Copy the tracked files with their uncommitted changes."""
    _git(checkout, "checkout-index", "--all", f"--prefix={source}/")
    for name in _files(checkout, "--modified"):
        (source / name).unlink(missing_ok=True)
        if (checkout / name).is_file():
            shutil.copy(checkout / name, source / name)
    for name in _files(checkout, "--others", "--exclude-standard", *_SHIPPED):
        _warn(f"{name} is left out, because git does not track it. To include it, use `git add`.")
    # hatch_build.py asks git for the commit, its time and the changes.
    (source / ".git").write_text(f"gitdir: {_git(checkout, 'rev-parse', '--absolute-git-dir')}")


def _files(checkout: Path, *options: str) -> list[str]:
    return _git(checkout, "ls-files", "-z", *options).split("\0")[:-1]


def _git(checkout: Path, *arguments: str) -> str:
    command = ["git", "-c", "core.autocrlf=false", *arguments]
    return os.fsdecode(subprocess.check_output(command, cwd=checkout))  # noqa: S603


def _warn(text: str) -> None:
    sys.stderr.write(f"package: {text}\n")


if __name__ == "__main__":
    build(Path.cwd(), Path(sys.argv[1]).resolve())
