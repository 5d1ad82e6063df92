"""Run ``qlop plan`` in this process, and write what it has spent its time on into a file.

This file is started by its path, so that nothing else is imported before qlop. With ``time``, it
measures the CPU seconds of each import. With ``use``, it finds the modules whose functions the
command calls. That slows the command down, so it is a run of its own.
"""

import dataclasses
import importlib._bootstrap
import json
import os
import sys
import time
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path
from types import FrameType
from typing import Any, NoReturn

imports: defaultdict[str, float] = defaultdict(float)
"""The seconds of each module, without those of the modules that it imports."""
classes: list[float] = []
used: set[str] = set()
_importing: list[float] = []


def _timed_import(load: Callable[..., Any]) -> Callable[..., Any]:
    def timed(name: str, *arguments: object) -> object:
        began = time.thread_time()
        _importing.append(0.0)
        try:
            return load(name, *arguments)
        finally:
            seconds = time.thread_time() - began
            imports[name] += seconds - _importing.pop()
            if _importing:
                _importing[-1] += seconds

    return timed


def _timed_class(make: Callable[..., Any]) -> Callable[..., Any]:
    def timed(*arguments: object) -> object:
        began = time.thread_time()
        made = make(*arguments)
        classes.append(time.thread_time() - began)
        return made

    return timed


def _note_call(frame: FrameType, event: str, _: object) -> None:
    if event == "call" and not _importing:
        used.add(frame.f_globals.get("__name__", ""))


def main(mode: str, file: str) -> None:
    """Run the command. It ends with ``os._exit``, so the file is written there."""
    leave = os._exit

    def write_and_leave(code: int) -> NoReturn:
        sys.setprofile(None)
        found = {"cpu_s": time.process_time(), "imports": imports, "classes": classes}
        Path(file).write_text(json.dumps({**found, "used": sorted(used)}))
        leave(code)

    bootstrap, generator = vars(importlib._bootstrap), vars(dataclasses)  # noqa: SLF001 - no hook exists
    bootstrap["_find_and_load"] = _timed_import(bootstrap["_find_and_load"])
    generator["_process_class"] = _timed_class(generator["_process_class"])
    vars(os)["_exit"] = write_and_leave
    sys.argv[:] = ["qlop", "plan"]
    if mode == "use":
        sys.setprofile(_note_call)
    importlib.import_module("qlop.cli.start").main()


if __name__ == "__main__":
    main(*sys.argv[1:])
