"""Simulate the programs that unpack and run playbooks."""

import io
import re
import tarfile
from collections.abc import Callable

from pvesim.guests import files
from pvesim.shell import effects
from pvesim.shell.session import Session, Streams
from pvesim.shell.text_programs import inputs

_COMMAND = re.compile(
    r"^[- ]*(?:ansible\.builtin\.)?(?:shell|command): +(\w[^{\n]*)$", re.MULTILINE
)
_FAILED = 2
_NOT_FOUND = 127


def tar(session: Session, words: list[str], streams: Streams) -> int:
    """Unpack an archive: ``tar -xf FILE -C FOLDER``."""
    text, _ = inputs(session, [] if words[1] == "-" else [words[1]], streams, "tar")
    folder = words[words.index("-C") + 1]
    try:
        with tarfile.open(fileobj=io.BytesIO(text.encode("latin-1"))) as archive:
            for entry in archive:
                if (content := archive.extractfile(entry)) is not None:
                    path = f"{folder}/{entry.name}"
                    files.make_directory(session.world, session.guest, path.rpartition("/")[0])
                    effects.save(session, path, content.read())
    except tarfile.TarError, EOFError:
        streams.complain("tar: This does not look like a tar archive")
        return _FAILED
    return 0


def ansible_playbook(
    session: Session, words: list[str], streams: Streams, shell: Callable[[str], int]
) -> int:
    """Run the ``shell`` and ``command`` tasks that have one line and no variable.

    All other tasks succeed and change nothing, and so do programs that are not simulated.
    """
    host = files.hostname(session.world, session.guest)
    paths = [word for word in words if word.endswith((".yml", ".yaml")) and word[0] != "@"]
    text, status = inputs(session, paths, streams, "ansible-playbook")
    commands = [] if "--check" in words else _COMMAND.findall(text)
    for command in commands:
        streams.write(f"TASK [{command}]\n")
        if (code := shell(command)) not in {0, _NOT_FOUND}:
            result = f'{{"msg": "non-zero return code", "rc": {code}}}'
            streams.write(f"fatal: [{host}]: FAILED! => {result}\n")
            return _FAILED
        streams.write(f"changed: [{host}]\n")
    streams.write(f"PLAY RECAP (simulated)\n{host} : ok=1 failed=0\n")
    return status
