"""Return the command that replaces a file in a guest. Pure.

All steps are one script. The guest completes it even if qlop ends or loses the connection.
"""

import shlex
from base64 import b64encode

from qlop.model.action.action import WriteFile
from qlop.model.guest.guest_file import NEW_FILE, with_mark


def command_for(action: WriteFile) -> tuple[str, ...]:
    """Return a command that checks the new file, replaces the old one, and reloads the unit."""
    want = action.file
    folder, _, name = want.path.rpartition("/")
    # Hidden names, because programs often read all files of a folder.
    new_path, old_path = f"{folder}/.qlop-new.{name}", f"{folder}/.qlop-old.{name}"
    path, new, old = map(shlex.quote, (want.path, new_path, old_path))

    def step(command: str, error: str, undo: str = "true") -> str:
        clean_up = f"rm -f {new} {old}"
        return f"if ! {{ {command}; }} >&2; then {undo}; {clean_up}; echo '{error}'; exit 1; fi"

    if action.digest:
        prepare = f"cp -p {path} {old} && cp -p {path} {new}"  # -p keeps the owner.
        unchanged = f'test "$(sha256sum < {path})" = "{action.digest}  -"'
        restore = f"mv -f {old} {path}"
    else:
        prepare, unchanged, restore = f"touch {new}", f"test ! -e {path}", f"rm -f {path}"
    write = f'chmod {want.mode} {new} && echo "$1" | base64 -d > {new} && sync {new}'
    check = shlex.join(word.replace(NEW_FILE, new_path) for word in want.check)
    reload = f"systemctl reload-or-restart {shlex.quote(want.reload)}"
    steps = [
        step(f"test ! -L {path}", "the path is a symbolic link"),
        step(f"rm -f {new} {old} && {prepare} && {write}", "the new file could not be written"),
        step(check or "true", "the check refused the new file"),
        step(unchanged, "somebody changed the file after qlop had read it"),
        step(f"mv -f {new} {path}", "the file could not be replaced"),
    ]
    if want.reload:
        undo = f"{restore}; {reload} > /dev/null 2>&1"
        steps.append(step(reload, "the reload failed, so the change was undone", undo))
    script = "\n".join([*steps, f"rm -f {old}"])
    return "sh", "-c", script, "qlop", b64encode(with_mark(want)).decode()
