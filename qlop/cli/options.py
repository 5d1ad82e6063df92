"""Define the options that several commands share.

Commands that ask the daemon need only the path of its socket. So modules that check all settings
are imported only where they are used.
"""

import functools
import inspect
import os
import shlex
from collections.abc import Callable
from dataclasses import is_dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from qlop.adapters.system import paths
from qlop.cli.printing import terminal
from qlop.cli.settings import setting_text

if TYPE_CHECKING:
    from qlop.adapters.settings.settings import Settings

CONVERGED = 0
ERROR = 1
CHANGES = 2
HELD = 3
USAGE = 64
"""Exit codes. The one for wrong usage is not 2, which means ``CHANGES``."""


def _usable(context: typer.Context, file: Path | None) -> Path | None:
    """Return the value of ``--config``. ``setup`` creates the file, and ``doctor`` checks it.

    Raises:
        SettingsError: if the file is missing or unreadable.
    """
    if file and context.info_name not in {"setup", "doctor"} and setting_text.is_unusable(file):
        settings_of(file, None)
    return file


Config = Annotated[
    Path | None,
    typer.Option(
        "--config",
        "-c",
        metavar="FILE",
        envvar="QLOP_CONFIG",
        callback=_usable,
        help=f"The settings file. [default: $QLOP_CONFIG, or {paths.SETTINGS}]",
        show_default=False,
    ),
]
Overrides = Annotated[
    list[str] | None,
    typer.Option(
        "--set",
        metavar="SETTING=VALUE",
        help="Override one setting (api.timeout=10s). May be given several times.",
        show_default=False,
    ),
]
Directory = Annotated[
    Path | None,
    typer.Argument(
        help="Directory of the manifests. [default: the setting desired_state]", show_default=False
    ),
]
Markdown = Annotated[
    bool, typer.Option("--markdown", help="Write Markdown, for a comment in a pull request.")
]
Json = Annotated[bool, typer.Option("--json", help="Write JSON instead of text.")]
Notes = Annotated[
    bool,
    typer.Option(
        "--notes",
        help="Also write the notes into the manifest. They often contain passwords, which would"
        " stay in the history of git.",
    ),
]
Yes = Annotated[bool, typer.Option("--yes", "-y", help="Do not ask. For scripts.")]
Fresh = Annotated[
    bool, typer.Option("--fresh", help="Read the cluster now, even if a daemon is running.")
]


def with_grouped_options(command: Callable[..., int]) -> Callable[..., int]:
    """Return ``command`` in the form that typer needs: with one parameter for each option.

    Commands take options that belong together as one dataclass. typer has no such groups.
    """
    parameters: list[inspect.Parameter] = []
    groups: dict[str, type] = {}
    for parameter in inspect.signature(command).parameters.values():
        group = parameter.annotation
        if isinstance(group, type) and is_dataclass(group):
            groups[parameter.name] = group
            parameters += inspect.signature(group).parameters.values()
        else:
            parameters.append(parameter)

    @functools.wraps(command)
    def call(**values: object) -> int:
        for name, group in groups.items():
            fields = inspect.signature(group).parameters
            values[name] = group(**{field: values.pop(field) for field in fields})
        return command(**values)

    vars(call)["__signature__"] = inspect.Signature(parameters)  # typer reads only this.
    return call


def settings_of(config: Path | None, overrides: list[str] | None) -> Settings:
    """Return the settings, and print warnings about them.

    Raises:
        SettingsError: if they are invalid.
    """
    from qlop.cli.settings import settings_file
    from qlop.reporting.render.finding import finding_lines
    from qlop.reporting.telemetry import log

    loaded = settings_file.load(file=config, environ=os.environ, overrides=overrides_of(overrides))
    terminal.show_on_stderr(line for finding in loaded.warnings for line in finding_lines(finding))
    # A command prints its errors itself. The daemon sets up its own log.
    log.set_up_for_command()
    return loaded.settings


def command_text(words: str, config: Path | None) -> str:
    """Return a command to recommend. It names the settings file if it would not find it."""
    usual = Path(os.environ.get("QLOP_CONFIG") or paths.SETTINGS)
    if config is None or config.absolute() == usual.absolute():
        return f"qlop {words}"
    return f"qlop {words} --config {shlex.quote(str(config))}"


def overrides_of(values: list[str] | None) -> dict[str, str]:
    """Return the settings that ``--set`` overrides, by path."""
    found: dict[str, str] = {}
    for text in values or ():
        path, separator, value = text.partition("=")
        if not separator:
            raise typer.BadParameter(f"--set {text}: write SETTING=VALUE")
        _refuse_secret(path)
        found[path] = value
    return found


def _refuse_secret(path: str) -> None:
    """Refuse a secret on the command line, where every user of this machine can read it."""
    from qlop.cli.settings.secrets import SECRETS

    if path in {secret.path for secret in SECRETS}:
        raise typer.BadParameter(
            f"--set {path} is not allowed: every user of this machine can see the arguments of a"
            f" command. Write the secret into a file with mode 0600, and use --set {path}_file=FILE."
        )


def socket_of(config: Path | None, overrides: list[str] | None) -> Path:
    """Return the path of the daemon's socket. Other settings may be invalid."""
    return paths.socket_of(journal_of(config, overrides), path_of("socket", config, overrides))


def journal_of(config: Path | None, overrides: list[str] | None) -> Path:
    """Return the path of the journal. Other settings may be invalid."""
    return path_of("journal", config, overrides) or paths.JOURNAL


def orders_of(config: Path | None, overrides: list[str] | None) -> Path:
    """Return the path of the file with orders. Other settings may be invalid."""
    return paths.orders_of(journal_of(config, overrides), path_of("orders", config, overrides))


def manifests_of(directory: Path | None, config: Path | None, overrides: list[str] | None) -> Path:
    """Return ``directory``, by default the setting ``desired_state``. Other settings may be invalid.

    Raises:
        CommandError: if the manifests are in a git repository, and no directory is given.
    """
    if directory is None and (url := git_url_of(config, overrides)) is not None:
        raise terminal.CommandError(
            f"the manifests are in the git repository {url}",
            "give the directory of your clone",
        )
    return directory or path_of("desired_state", config, overrides) or paths.DESIRED_STATE


def git_url_of(config: Path | None, overrides: list[str] | None) -> str | None:
    """Return the git repository of the manifests, None if they are in a directory."""
    return setting_text.find("git.url", config, overrides_of(overrides))


def path_of(setting: str, config: Path | None, overrides: list[str] | None) -> Path | None:
    """Return the path in one setting, None if it is not set. Other settings may be invalid."""
    text = setting_text.find(setting, config, overrides_of(overrides))
    return Path(text) if text else None
