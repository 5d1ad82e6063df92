"""Make the imports of a command faster. They take longer than most commands."""

import atexit
import dataclasses
import marshal
import sys

from qlop.sources import user_cache

_NAME = f"dataclasses.{sys.implementation.cache_tag}"
_METHODS_MAX = 20_000
"""Several times the number that qlop has. Beyond it, those of old versions are forgotten."""


def enable() -> None:
    """Make all later imports faster."""
    if "exec" not in vars(dataclasses):
        _cache_dataclasses()
        sys.meta_path.insert(0, _NoRichForStructlog)


class _NoRichForStructlog:
    """Keeps structlog from importing rich. It needs rich only for a style that qlop never uses."""

    @staticmethod
    def find_spec(name: str, *_: object) -> None:
        structlog = sys.modules.get("structlog")
        if name == "rich" and structlog is not None and not hasattr(structlog, "get_logger"):
            raise ModuleNotFoundError(name)


def _cache_dataclasses() -> None:
    """Keep the compiled methods of dataclasses between commands, as Python does for modules.

    Python writes and compiles the methods of each dataclass again in every process, and qlop has
    hundreds. Their source text is the key, so the cache is never out of date.
    """
    known: dict[str, bytes] = marshal.loads(user_cache.read(_NAME) or marshal.dumps({}))  # noqa: S302
    if len(known) > _METHODS_MAX:
        known = {}
    count = len(known)

    def run(source: str, outer: dict[str, object], inner: dict[str, object]) -> None:
        if source not in known:
            known[source] = marshal.dumps(compile(source, "<string>", "exec"))
        exec(marshal.loads(known[source]), outer, inner)  # noqa: S102, S302 - what dataclasses does

    def save() -> None:
        if len(known) > count:
            user_cache.write(_NAME, marshal.dumps(known))

    vars(dataclasses)["exec"] = run
    atexit.register(save)
