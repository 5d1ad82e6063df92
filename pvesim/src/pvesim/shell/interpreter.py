"""Run shell scripts and programs in a simulated guest. Nothing runs on this machine.

It has the parts of a POSIX shell that checks and repairs need: lists, pipelines, redirections,
loops, conditions, variables and arithmetic. Programs that are not simulated are missing.
"""

import fnmatch
import itertools
import re
from collections.abc import Sequence

from pvesim.guests import files
from pvesim.shell import effects, growth, mounting, programs, provisioning, syntax
from pvesim.shell.expansion import Expander
from pvesim.shell.session import EndlessLoop, Killed, Session, Streams
from pvesim.shell.syntax import Part, Pipeline, Redirection, ScriptSyntaxError, Steps

_WRONG_USAGE = 2
_TOO_LATE = 124
_NOT_FOUND = 127
_DEAD = 128
_PATTERN = re.compile(r"(/(?:[\w.-]+/)*)([\w.-]*\*[\w.*-]*)")
"""The only patterns for file names that are simulated: a star in the last part of a plain path."""


class _Exit(Exception):  # noqa: N818 - ``exit``, not an error
    def __init__(self, status: int) -> None:
        super().__init__(status)
        self.status = status


def run(session: Session, words: Sequence[str], streams: Streams) -> int:
    """Run an installed program, and return its exit status.

    Raises:
        Killed: a signal has ended it.
        EndlessLoop: the program does not end.
    """
    name = words[0].rpartition("/")[2]
    try:
        if name in programs.SHELLS:
            return _shell(session, words, streams)
        if name == "timeout":
            limit, *rest = words[3:] if words[1] == "-k" else words[1:]
            return _timeout(session, float(limit.rstrip("s")), rest, streams)
        if name in {"nohup", "setsid"}:
            return _installed(session, words[1:], streams)
        if name == "flock":  # Scripts are evaluated at once, so a lock is always free.
            _, *rest = itertools.dropwhile(lambda word: word.startswith("-"), words[1:])
            return _installed(session, rest, streams) if rest else 0
        if name == "ansible-playbook":
            return provisioning.ansible_playbook(
                session,
                list(words[1:]),
                streams,
                lambda text: _shell(session, ["sh", "-c", text], Streams()),
            )
        return programs.ALL.get(name, programs.ALL["true"])(session, list(words[1:]), streams)
    except IndexError, KeyError, StopIteration, ValueError, re.error:
        streams.complain(f"{name}: invalid arguments")
        return _WRONG_USAGE


def _installed(session: Session, words: Sequence[str], streams: Streams) -> int:
    if not programs.is_installed(session, words[0]):
        streams.complain(f"{words[0]}: No such file or directory")
        return _NOT_FOUND
    return run(session, words, streams)


def _timeout(session: Session, limit_s: float, words: Sequence[str], streams: Streams) -> int:
    """Run a program, and stop it after ``limit_s`` seconds."""
    began_s = session.seconds
    try:
        status = _installed(session, words, streams)
    except EndlessLoop:
        status, session.seconds = 0, float("inf")
    if session.seconds - began_s <= limit_s:
        return status
    session.seconds = began_s + limit_s
    return _TOO_LATE


def _shell(session: Session, words: Sequence[str], streams: Streams) -> int:
    """Run ``sh -c SCRIPT [NAME ARGUMENT…]``, ``sh FILE``, or the script on standard input."""
    options = list(itertools.takewhile(lambda word: word.startswith("-"), words[1:]))
    rest = words[1 + len(options) :]
    if any("c" in option for option in options):
        text, arguments = (rest[0], rest[1:]) if rest else ("", [])
    elif rest:
        try:
            text = files.read(session.world, session.guest, rest[0]).decode("latin-1")
        except OSError:
            streams.complain(f"{words[0]}: 0: cannot open {rest[0]}: No such file")
            return _WRONG_USAGE
        if rest[0].endswith(f"/{growth.SCRIPT}"):
            return growth.grow_file_system(session, rest[1:], streams)
        if rest[0].endswith(f"/{mounting.SCRIPT}"):
            return mounting.mount_disk(session, rest[1:], streams)
        arguments = rest
    else:
        text, arguments, streams.stdin = streams.stdin, [], ""
    return _Shell(session, words[0], arguments).run(text, streams)


class _Shell:
    """A shell with its variables."""

    def __init__(self, session: Session, name: str, arguments: Sequence[str]) -> None:
        self._session = session
        self._name = name
        self._variables = {
            "$": str(session.pid),
            "?": "0",
            "0": arguments[0] if arguments else name,
            "HOME": "/root",
            "PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        }
        self._arguments: Sequence[str] = ()
        self._set_arguments(arguments[1:])
        self._streams = Streams()
        self._expander = Expander(self._variables, self._substitute)

    def run(self, text: str, streams: Streams) -> int:
        """Run a script to its end."""
        try:
            return self._steps(syntax.parse(text), streams)
        except _Exit as exit_:
            return exit_.status
        except (ScriptSyntaxError, RecursionError) as error:
            streams.complain(f"{self._name}: 1: Syntax error: {error}")
            return _WRONG_USAGE

    def _set_arguments(self, arguments: Sequence[str]) -> None:
        for index in range(len(self._arguments)):
            del self._variables[str(index + 1)]
        self._arguments = arguments
        self._variables |= {str(index): text for index, text in enumerate(arguments, 1)}
        self._variables |= {"#": str(len(arguments)), "@": " ".join(arguments)}

    def _fields(self, word: str) -> Sequence[str]:
        if found := _PATTERN.fullmatch(word):
            names = files.listing(self._session.world, self._session.guest, found[1])
            return [found[1] + name for name in fnmatch.filter(names, found[2])] or [word]
        return self._arguments if word == '"$@"' else self._expander.fields(word)

    def _substitute(self, text: str) -> str:
        """Return the output of a script, for ``$(…)``."""
        inner = Streams(err=self._streams.err)
        self.run(text, inner)
        return inner.out.decode("latin-1")

    def _steps(self, steps: Steps, streams: Streams) -> int:
        status = 0
        for step in steps:
            if (step.after == "&&" and status) or (step.after == "||" and not status):
                continue
            began_s = self._session.seconds
            status = self._pipeline(step, streams)
            if step.is_background and _is_detached(step):
                self._session.seconds, status = began_s, 0
            self._variables["?"] = str(status)
        return status

    def _pipeline(self, pipeline: Pipeline, streams: Streams) -> int:
        status, fed = 0, streams
        for index, part in enumerate(pipeline.parts):
            is_last = index == len(pipeline.parts) - 1
            out = streams.out if is_last else bytearray()
            here = Streams(fed.stdin, out, streams.err)
            status = self._part(part, here)
            if not is_last:
                self._session.carry(len(out))
                fed = Streams(out.decode("latin-1"))
            elif index == 0:
                streams.stdin = here.stdin
        return int(not status) if pipeline.negated else status

    def _part(self, part: Part, streams: Streams) -> int:
        self._session.count_step()
        before, self._streams = self._streams, streams
        try:
            inner, files_ = self._redirected(part.redirections, streams)
            status = self._compound(part, inner)
            if not any(one.operator == "<" for one in part.redirections):
                streams.stdin = inner.stdin  # What is left of it is for the next command.
            for path, text, appends in files_:
                effects.save(self._session, path, bytes(text), appends=appends)
        except OSError as error:
            streams.complain(f"{self._name}: 1: cannot open {error.filename}: {_reason(error)}")
            return _WRONG_USAGE
        finally:
            self._streams = before
        return status

    def _redirected(
        self, redirections: Sequence[Redirection], streams: Streams
    ) -> tuple[Streams, list[tuple[str, bytearray, bool]]]:
        """Return the redirected streams, and the output to write to files afterwards."""
        inner = Streams(streams.stdin, streams.out, streams.err)
        written: list[tuple[str, bytearray, bool]] = []
        for one in redirections:
            target = self._expander.text(one.target)
            if one.operator == "<":
                found = files.read(self._session.world, self._session.guest, target)
                inner.stdin = found.decode("latin-1")
                continue
            if one.operator == ">&":
                sink = inner.out if target == "1" else inner.err
            else:
                sink = bytearray()
                effects.check_writable(self._session, target)
                written.append((target, sink, one.operator == ">>"))
            if one.fd == 2:
                inner.err = sink
            elif one.fd == 1:
                inner.out = sink
        return inner, written

    def _compound(self, part: Part, streams: Streams) -> int:
        match part:
            case syntax.Command(words=words):
                return self._command(words, streams)
            case syntax.Group(body=body):
                return self._steps(body, streams)
            case syntax.Loop():
                status = 0
                while bool(self._steps(part.condition, streams)) is part.ends_with:
                    status = self._steps(part.body, streams)
                return status
            case syntax.Each(name=name, words=words):
                status = 0
                for value in [field for word in words for field in self._fields(word)]:
                    self._variables[name] = value
                    status = self._steps(part.body, streams)
                return status
            case syntax.Branches(pairs=pairs):
                for condition, body in pairs:
                    if self._steps(condition, streams) == 0:
                        return self._steps(body, streams)
                return 0

    def _command(self, words: Sequence[str], streams: Streams) -> int:
        rest = list(words)
        while rest and rest[0].partition("=")[0].isidentifier() and "=" in rest[0]:
            name, _, value = rest.pop(0).partition("=")
            self._variables[name] = self._expander.text(value)
        arguments = [field for word in rest for field in self._fields(word)]
        if not arguments:
            return 0
        match arguments[0]:
            case "exit":
                raise _Exit(int(arguments[1] if len(arguments) > 1 else self._variables["?"]))
            case "exec" if arguments[1:]:
                raise _Exit(self._program(arguments[1:], streams))
            case "shift":
                self._set_arguments(self._arguments[int([*arguments, "1"][1]) :])
                return 0
            case "read":
                line, found, streams.stdin = streams.stdin.partition("\n")
                names = [word for word in arguments[1:] if not word.startswith("-")]
                self._variables[[*names, "REPLY"][0]] = line
                return 0 if found else 1
            case ":" | "." | "cd" | "export" | "set" | "umask" | "trap" | "wait":
                return 0
            case _:
                return self._program(arguments, streams)

    def _program(self, arguments: Sequence[str], streams: Streams) -> int:
        if not programs.is_installed(self._session, arguments[0], built_in=True):
            streams.complain(f"{self._name}: 1: {arguments[0]}: not found")
            return _NOT_FOUND
        try:
            return run(self._session, arguments, streams)
        except Killed as death:
            if self._variables["$"] in arguments:
                raise
            return _DEAD + death.signal


def _is_detached(pipeline: Pipeline) -> bool:
    """Return whether a background command has closed the output.

    The guest agent waits until no process can write to the output.
    """
    return {1, 2} <= {one.fd for one in pipeline.parts[-1].redirections}


def _reason(error: OSError) -> str:
    return "Is a directory" if isinstance(error, IsADirectoryError) else "No such file"
