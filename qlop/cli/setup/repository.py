"""Move the manifests from their directory into a new git repository on this machine."""

import os
import tempfile
from pathlib import Path

from qlop.cli import options
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.setup import keeping, receiver_unit, sections, unit
from qlop.model.desired.manifest_files import SourceTree, digest_of_tree
from qlop.model.messages.finding import Severity
from qlop.sources import git_command, git_tree, tree_process
from qlop.sources.git_command import GitError

_BRANCH = "main"


def is_address(repository: Path) -> bool:
    """Return whether git would read this as a URL or as ``HOST:PATH``, and not as a local path."""
    return any(":" in first for first in repository.parts[:1])


def move_into(repository: Path, installation: unit.Installation) -> None:
    """Create the repository, and let the daemon follow it.

    Raises:
        CommandError: if the repository would not have exactly the same manifests.
    """
    config = installation.config
    settings = options.settings_of(config, None)
    root = settings.desired_state.absolute()
    if settings.git is None:
        if not unit.obstacle(installation):
            receiver_unit.check_name(repository)
        _fill(repository, root)
        sections.put(config, "git", {"url": str(repository), "interval": "5s"})
    elif Path(settings.git.url) != repository:
        raise CommandError(
            f"The manifests already come from {settings.git.url}.",
            f"To move them, push to the new repository, and change git.url in {config}.",
        )
    terminal.say(f"The manifests are in {repository}. Clone it to change them.")
    if settings.keep.write:
        keeping.allow(installation)
    sections.restart(installation)
    if settings.git is None and root.parent == config.parent:  # Nobody must edit it by mistake.
        old = root.rename(tempfile.mkdtemp(prefix=f"{root.name}.old-", dir=root.parent))
        terminal.say(f"The old folder is now {old}. You can delete it.")


def _fill(repository: Path, root: Path) -> None:
    tree = tree_process.load(root)
    if errors := [one for one in tree.findings if one.severity is Severity.ERROR]:
        raise CommandError(errors[0].message, errors[0].hint)
    if repository.resolve().is_relative_to(root.resolve()):
        raise CommandError(f"{repository} is inside of {root}.", "Choose another path.")
    if repository.exists():
        if _has(repository, tree):  # An interrupted setup has made it.
            return
        raise CommandError(f"{repository} exists already.", "Choose a new path.")
    repository.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix=".qlop-", dir=repository.parent) as directory:
        new = Path(directory) / "new.git"
        try:
            _commit(new, root)
        except GitError as error:
            raise CommandError(f"{repository} can't be created: {error}", error.hint) from error
        if not _has(new, tree):
            raise CommandError(
                f"In git, qlop would not find the same manifests as in {root}.",
                "Use only relative symlinks and no submodules, and let .gitignore hide no manifest.",
            )
        new.rename(repository)


def _commit(new: Path, root: Path) -> None:
    environment = git_command.isolated(Path(os.devnull)) | {"GIT_DIR": str(new)}

    def git(*arguments: str) -> str:
        output = git_command.read(arguments, environment, deadline_s=git_tree.READ_S)
        return output.decode(errors="replace").strip()

    object_format = "sha1"  # Every version of git can clone it.
    if (root / ".git").exists():
        object_format = git("--git-dir", str(root / ".git"), "rev-parse", "--show-object-format")
    environment["GIT_DEFAULT_HASH"] = object_format
    # With this mode, the daemon can read what a person pushes with any umask.
    git("init", "--bare", "--shared=0644", f"--initial-branch={_BRANCH}")
    git("config", "--unset", "receive.denyNonFastForwards")  # --shared has set it.
    if (root / ".git").exists():
        git("fetch", "--", str(root), f"HEAD:refs/heads/{_BRANCH}")
    environment |= {"GIT_WORK_TREE": str(root), "GIT_INDEX_FILE": str(new.with_name("index"))}
    git("-C", str(root), "add", "--all")
    author = ("-c", f"user.name={keeping.user_name()}", "-c", "user.email=qlop@qlop.invalid")
    git(*author, "commit", "--allow-empty", "-m", "Add the manifests")


def _has(repository: Path, tree: SourceTree) -> bool:
    found = git_tree.load(git_tree.GitSource(repository=repository, revision=_BRANCH))
    return digest_of_tree(found) == digest_of_tree(tree)
