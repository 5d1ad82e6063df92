"""Simulate programs that read and write files."""

import datetime as dt

from pvesim.guests import files
from pvesim.shell import effects
from pvesim.shell.session import OUTPUT_MAX, Session, Streams
from pvesim.shell.text_programs import inputs

_UNITS = {"": 1, "k": 1024, "K": 1024, "M": 1024**2, "G": 1024**3}


def test(session: Session, words: list[str], streams: Streams) -> int:
    """Compare values, or check a file: ``test`` and ``[``."""
    words = [word for word in words if word != "]"]
    if words[:1] == ["!"]:
        return int(not test(session, words[1:], streams))
    if len(words) == 3:
        return int(not _compare(words[0], words[1], words[2]))
    if len(words) < 2:
        return int(not any(words))
    operator, value = words
    world, guest = session.world, session.guest
    if operator in {"-z", "-n"}:
        return int(bool(value) == (operator == "-z"))
    if operator in {"-L", "-h"}:  # Simulated guests have no links.
        return 1
    if operator == "-d":
        return int(not files.is_directory(world, guest, value))
    try:
        found = files.read(world, guest, value)
    except IsADirectoryError:
        return int(operator == "-f")
    except OSError:
        return 1
    return int(operator == "-s" and not found)


def _compare(left: str, operator: str, right: str) -> bool:
    if operator in {"=", "=="}:
        return left == right
    if operator == "!=":
        return left != right
    difference = int(left or 0) - int(right or 0)
    return {
        "-eq": difference == 0,
        "-ne": difference != 0,
        "-lt": difference < 0,
        "-le": difference <= 0,
        "-gt": difference > 0,
        "-ge": difference >= 0,
    }.get(operator, False)


def dd(session: Session, words: list[str], streams: Streams) -> int:
    """Copy blocks of data."""
    options = dict(word.split("=", 1) for word in words if "=" in word)
    size = options.get("bs", "512")
    block = int(size.rstrip("kKMG")) * _UNITS[size.lstrip("0123456789")]
    count = int(options["count"]) if "count" in options else None
    if options.get("if") == "/dev/zero":
        total = OUTPUT_MAX if count is None else block * count
        text = "\0" * min(total, OUTPUT_MAX)
    else:
        text, status = inputs(session, [options["if"]] if "if" in options else [], streams, "dd")
        if status:
            return status
        total = len(text) if count is None else min(len(text), block * count)
        text = text[:total]
    session.carry(total)
    if "of" in options:
        effects.save(session, options["of"], text.encode("latin-1"))
    else:
        streams.write(text)
    full, rest = divmod(total, block)
    for what in ("in", "out"):
        streams.complain(f"{full}+{int(rest > 0)} records {what}")
    streams.complain(f"{total} bytes copied")
    return 0


def ls(session: Session, words: list[str], streams: Streams) -> int:
    """List files."""
    options = "".join(word for word in words if word.startswith("-"))
    paths = [word for word in words if not word.startswith("-")] or ["/"]
    status = 0
    for number, path in enumerate(paths):
        is_directory = files.is_directory(session.world, session.guest, path)
        if is_directory and len(paths) > 1:
            separator = "\n" if number else ""
            streams.write(f"{separator}{path}:\n")
        names = [path]
        if is_directory and "d" not in options:
            names = files.listing(session.world, session.guest, path)
        for name in names:
            full = name if name == path else f"{path.rstrip('/')}/{name}"
            line = _entry(session, full, name)
            if not line:
                streams.complain(f"ls: cannot access '{full}': No such file or directory")
                status = 2
            elif "l" in options:
                streams.write(line)
            else:
                streams.write(f"{name}\n")
    return status


def _entry(session: Session, path: str, name: str) -> str:
    """Return a line of ``ls -l``. Empty: the file is missing."""
    at = dt.datetime.fromtimestamp(session.world.stamp(), dt.UTC)
    when = f"{at:%b} {at.day:2} {at:%H:%M}"
    if files.is_directory(session.world, session.guest, path):
        return f"drwxr-xr-x 2 root root 4096 {when} {name}\n"
    try:
        size = len(files.read(session.world, session.guest, path))
    except OSError:
        return ""
    return f"-rw-rw-rw- 1 root root {size} {when} {name}\n"


def _save(session: Session, path: str, content: str, streams: Streams, name: str) -> int:
    try:
        effects.check_writable(session, path)
    except OSError as error:
        streams.complain(f"{name}: cannot create '{path}': {error.strerror}")
        return 1
    effects.save(session, path, content.encode("latin-1"))
    return 0


def touch(session: Session, words: list[str], streams: Streams) -> int:
    """Create files that do not exist."""
    status = 0
    for path in [word for word in words if not word.startswith("-")]:
        if test(session, ["-e", path], streams):
            status = max(status, _save(session, path, "", streams, "touch"))
    return status


def tee(session: Session, words: list[str], streams: Streams) -> int:
    """Write standard input to a file and to standard output."""
    text, streams.stdin = streams.stdin, ""
    streams.write(text)
    paths = [word for word in words if not word.startswith("-")]
    return max((_save(session, path, text, streams, "tee") for path in paths), default=0)


def cp(session: Session, words: list[str], streams: Streams) -> int:
    """Copy a file."""
    source, target = [word for word in words if not word.startswith("-")][:2]
    text, status = inputs(session, [source], streams, "cp")
    if files.is_directory(session.world, session.guest, target):
        target = f"{target.rstrip('/')}/{source.rpartition('/')[2]}"
    return status or _save(session, target, text, streams, "cp")


def mv(session: Session, words: list[str], streams: Streams) -> int:
    """Move a file."""
    status = cp(session, words, streams)
    return status or rm(session, [word for word in words if not word.startswith("-")][:1], streams)


def rm(session: Session, words: list[str], streams: Streams) -> int:
    """Delete files, and directories with ``-r``."""
    options = "".join(word for word in words if word.startswith("-"))
    status = 0
    for path in [word for word in words if not word.startswith("-")]:
        if not test(session, ["-e", path], streams):
            files.remove(session.world, session.guest, path)
        elif "f" not in options:
            streams.complain(f"rm: cannot remove '{path}': No such file or directory")
            status = 1
    return status


def mktemp(session: Session, words: list[str], streams: Streams) -> int:
    """Create a file with a new name, or a directory with ``-d``, and print its path."""
    path = "/tmp/tmp.0"  # noqa: S108 - in a simulated guest
    while not test(session, ["-e", path], streams):
        path += "0"
    streams.write(f"{path}\n")
    return (mkdir if "-d" in words else touch)(session, [path], streams)


def mkdir(session: Session, words: list[str], _: Streams) -> int:
    """Create directories."""
    for path in [word for word in words if not word.startswith("-")]:
        files.make_directory(session.world, session.guest, path)
    return 0
