"""Configure logging to one stream, with one line per event and without secrets.

Of other libraries, only warnings and errors are written, because some of them log whole requests
at lower levels. Repeated lines are written less often (see ``repeats``).
"""

import functools
import logging
import sys
from collections.abc import Collection, Mapping, MutableMapping, Sequence
from typing import Any, TextIO

import structlog
from pydantic import SecretBytes, SecretStr

from qlop.adapters.settings.reporting import LogFormat, LogLevel
from qlop.model.secrets.masking import MASK, Masker, is_secret_name
from qlop.reporting import tty
from qlop.reporting.telemetry.repeats import FoldingHandler

_LEVELS = {
    LogLevel.DEBUG: logging.DEBUG,
    LogLevel.INFO: logging.INFO,
    LogLevel.WARNING: logging.WARNING,
    LogLevel.ERROR: logging.ERROR,
}

OURS = "qlop"
"""The parent of the loggers of all modules of qlop."""

_Event = MutableMapping[str, Any]


def set_up(
    *,
    form: LogFormat = LogFormat.AUTO,
    level: LogLevel = LogLevel.INFO,
    stream: TextIO | None = None,
    secrets: Collection[str] = (),
) -> None:
    """Let structlog and the standard library log to ``stream``, or to stderr without one.

    A second call replaces the first one. ``secrets`` are masked in all lines. Each line has the
    values that are bound with ``structlog.contextvars``: the ids of the cycle and of the action.
    """
    output = sys.stderr if stream is None else stream
    shared: list[structlog.typing.Processor] = [
        structlog.contextvars.merge_contextvars,
        structlog.stdlib.add_log_level,
        structlog.processors.TimeStamper(fmt="iso", utc=True, key="at"),
        # As text without the values of variables, which may be secret.
        structlog.processors.format_exc_info,
        functools.partial(_mask, Masker(secrets)),
    ]
    handler = FoldingHandler(output)
    handler.setFormatter(
        structlog.stdlib.ProcessorFormatter(
            foreign_pre_chain=[*shared, structlog.stdlib.add_logger_name],
            processors=[
                structlog.stdlib.ProcessorFormatter.remove_processors_meta,
                _renderer(form, output),
            ],
        )
    )
    structlog.configure(
        processors=[
            structlog.stdlib.filter_by_level,
            *shared,
            structlog.stdlib.ProcessorFormatter.wrap_for_formatter,
        ],
        wrapper_class=structlog.stdlib.BoundLogger,
        logger_factory=structlog.stdlib.LoggerFactory(),
        cache_logger_on_first_use=False,
    )
    root = logging.getLogger()
    for predecessor in tuple(root.handlers):
        root.removeHandler(predecessor)
    root.addHandler(handler)
    root.setLevel(logging.WARNING)
    logging.getLogger(OURS).setLevel(_LEVELS[level])
    logging.captureWarnings(True)


def set_up_for_command() -> None:
    """Log only errors, as text. A command tells by itself how its actions have ended."""
    set_up(form=LogFormat.CONSOLE, level=LogLevel.ERROR)
    for handler in logging.getLogger().handlers:
        handler.addFilter(
            lambda record: not (isinstance(record.msg, dict) and "ending" in record.msg)
        )


def show_api_calls() -> None:
    """Log each API call of this process to stderr, whichever level is set up later."""
    set_up_for_command()
    logging.getLogger("qlop.adapters.pve.http.call_log").setLevel(logging.DEBUG)


def _renderer(form: LogFormat, stream: TextIO) -> structlog.typing.Processor:
    on_terminal = tty.is_terminal(stream)
    if form is LogFormat.CONSOLE or (form is LogFormat.AUTO and on_terminal):
        return structlog.dev.ConsoleRenderer(
            colors=on_terminal,
            exception_formatter=structlog.dev.plain_traceback,
            timestamp_key="at",
        )
    return structlog.processors.JSONRenderer(ensure_ascii=False)


def _mask(masker: Masker, _logger: object, _method: str, event: _Event) -> _Event:
    """Return an event without secrets. This must be the last step that changes events."""
    for key, value in event.items():
        # structlog itself uses the keys with an underscore, and removes them later.
        if not key.startswith("_"):
            event[key] = MASK if is_secret_name(key) else masked(value, masker)
    return event


# Mask secrets in the values of log lines.

DEPTH_MAX = 6
"""Deeper values are written as text. So a value that contains itself is no problem."""


def masked(value: object, masker: Masker, depth: int = DEPTH_MAX) -> object:
    """Return ``value`` with a mask in the place of each secret, and of text that looks like one.

    Text, numbers, mappings and sequences keep their types. Other objects become text.
    """
    match value:
        case None | bool() | int() | float():
            return value
        case str():
            return masker.masked(value)
        case SecretStr() | SecretBytes():
            return MASK
        case Mapping() if depth:
            return {
                str(key): MASK if is_secret_name(str(key)) else masked(item, masker, depth - 1)
                for key, item in value.items()
            }
        case Sequence() if depth and not isinstance(value, bytes | bytearray):
            return [masked(item, masker, depth - 1) for item in value]
        case _:
            return masker.masked(str(value))
