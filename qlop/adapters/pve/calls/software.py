"""Return the shell scripts of a run. Pure.

The guest gets two archives, one in each line. The first has the scripts and the secrets, and is
unpacked in a private folder in ``/run`` (``$1`` in the scripts). ``/run`` is in memory, is small,
and allows no programs. So the second archive, with the files of the user, goes to the disk.
``launch.sh`` starts ``locked.sh`` in the background, and that starts ``run.sh``, which records the
result of ``job.sh``.
"""

import json
import shlex
from collections.abc import Mapping

from qlop.model.action.action import GrowFileSystems, RunAction
from qlop.model.features.software import DesiredProvision
from qlop.model.guest.apt import APT_GET, NO_RESTARTS, wait_for_cloud_init
from qlop.model.guest.guest_run import APT_RUNS, RunKind

HOME = "/var/lib/qlop-runs"
RECORDS = f"{HOME}/records"
LOG_BYTES_MAX = 256 * 1024
"""The end of the output is kept, because errors are there."""
CONFLICT = 75
"""The exit status if the guest is not in the state that the plan expects."""
GROW_SCRIPT, MOUNT_SCRIPT = "grow_file_system.sh", "mount_disk.sh"
"""If qlop's line in fstab has the UUID of another disk, the mount script makes it a comment."""
MOUNT_PREFIX = "mount_"
"""In the statuses of a record, this tells the mount of a slot from its growth."""
DISK_SCRIPTS = (GROW_SCRIPT, MOUNT_SCRIPT, "find_disk.sh")
LOCKED = f"""{{ flock -n 9 && sh "$1/run.sh" "$1" "$2" 9>&-; }} 9> {HOME}/lock
exit $?
"""
"""A program that the run leaves running must not keep the lock. BusyBox's flock has no ``-o``."""

_UPLOAD = "/run/qlop-upload"
_TEMPORARY = f"{HOME}/work"
"""The folder on the disk for the run that has the lock."""
_FILES = f"{_TEMPORARY}/files.tar.gz"
_APT = f"{APT_GET} -q -y"
_UPGRADE = "--with-new-pkgs upgrade"  # Unlike dist-upgrade, it never removes a package.
_NO_PLAY = "ERROR! No play is for this guest. Write hosts: all, or use provision.groups"
_GROW_IF_FULL = f"""{{ mkdir -p {HOME} && dd if=/dev/zero of={HOME}/started bs=64k count=1; }} 2> /dev/null ||
  PATH=$PATH:/usr/sbin:/sbin sh "$1/job.sh" "$1" < /dev/null >&2
"""
"""A full disk has no room for the record of a run. So it grows first, and the run finds it grown."""
_MASK = """NR == FNR { secrets[++count] = $0; next }
{ for (n = 1; n <= count; n++) {
    done = ""
    while ((at = index($0, secrets[n])) > 0) {
      done = done substr($0, 1, at - 1) "***"; $0 = substr($0, at + length(secrets[n]))
    }
    $0 = done $0
  }
  print }"""
_APT_CAUSE = "^ .* script subprocess |^E: (Failed to fetch|Could not get lock) "
"""The last error of apt names neither the package, nor the repository, nor the other program."""
_SAME_KERNEL = """if grep -q "^Inst linux-image-$(uname -r) " "$1/updates"; then touch /run/reboot-required; fi"""
"""Debian may replace a kernel under its old name, and writes this file only with an optional hook."""
_NEEDS_REBOOT = """if test -e /run/reboot-required; then echo 1 > "$1/reboot"; fi
if test -e "/boot/vmlinuz-$(uname -r)"; then
  test "$(ls -v /boot/vmlinuz-* | tail -n 1)" = "/boot/vmlinuz-$(uname -r)" || echo 1 > "$1/reboot"
fi
"""
_REMARKS = r"""printf ' security=%s' "$(grep -c -i -E '^Inst [^(]*\([^)]*security' "$1/updates")" > "$1/remarks"
if grep -q '^W: Failed to fetch' "$1/lists"; then printf ' old-lists' >> "$1/remarks"; fi
if test -d /var/lib/apt/lists/partial; then
  find /var/lib/apt/lists -maxdepth 1 -name '*security*Release' -mtime -90 | grep -q . || printf ' no-security' >> "$1/remarks"
fi
if test -e /proc/self/maps; then
  for maps in $(grep -l -s -E ' /(usr/)?lib[^ ]*\.so[.0-9]*(\.dpkg-new)? \(deleted\)$' /proc/[0-9]*/maps); do
    cat "$(dirname "$maps")/comm"
  done | grep -v -x -E 'sh|flock|timeout' | tr -c 'A-Za-z0-9._\n-' _ | sort -u | head -n 20 | sed 's/^/ restart=/' | tr -d '\n' >> "$1/remarks"
fi
"""
"""Debian restarts no program after an update of its library, and asks for no reboot. apt succeeds
without a source of security updates, and gives each list the time that it has on its server.
The three excluded programs are the run itself."""


def log_path(kind: RunKind) -> str:
    """Return the file with the output of the last run. Secrets in it are masked."""
    return f"{HOME}/{kind.value}.log"


def upload_command(*, is_first: bool, is_last: bool) -> tuple[str, ...]:
    """Return the command that reads a part of the archives. After the last part it starts the run."""
    if not is_last:
        return "sh", "-c", f"umask 077; cat {'>' if is_first else '>>'} {_UPLOAD} || exit 1"
    earlier_parts = "" if is_first else f"{{ cat {_UPLOAD}; cat; }} | "
    script = f"""umask 077
{earlier_parts}{{
private=$(mktemp -d /run/qlop-run.XXXXXX) && read -r scripts && printf %s "$scripts" | base64 -d | tar -xzmf - -C "$private" && sh "$private/launch.sh" "$private"
status=$?
cat > /dev/null
rm -f {_UPLOAD}
test $status = 0 || rm -rf "$private"
exit $status
}}"""
    return "sh", "-c", script


def launch(action: RunAction, run_id: str, files_bytes: int = 0) -> str:
    """Return the script that reads the second archive and starts a run, unless another came first.

    A unit of its own survives a restart of the guest agent, which an update may cause. The unit
    refuses a restart: after an update, Ubuntu restarts each service that uses an old library.
    The first lines fail with a message if the disk is full or a program is missing.
    """
    command = f'sh "$1/locked.sh" "$1" {run_id}'
    unchanged = f"grep -q '^{action.run.value} {action.after} ' {RECORDS}"
    first = _GROW_IF_FULL if isinstance(action, GrowFileSystems) else ""
    return f"""{first}mkdir -p {HOME}/files && echo {run_id} > {HOME}/started || exit 1
flock -n {HOME}/started true && setsid true || exit 1
flock -n {HOME}/lock true || {{ echo 'another run is in progress' >&2; exit {CONFLICT}; }}
{unchanged if action.after else "true"} || {{ echo 'the guest has changed since it was read' >&2; exit {CONFLICT}; }}
rm -rf {_TEMPORARY} && mkdir {_TEMPORARY} && base64 -d > {_FILES} && test "$(wc -c < {_FILES})" = {files_bytes} ||
  {{ rm -rf {_TEMPORARY}; echo 'the files were not saved completely' >&2; exit 1; }}
if test -d /run/systemd/system; then
  systemd-run --quiet --collect --property=KillMode=process --property=RefuseManualStop=yes --unit=qlop-run-{run_id} {command} && exit 0
fi
setsid {command} < /dev/null > /dev/null 2>&1 &
"""


def run(action: RunAction, heading: str) -> str:
    """Return the script that records a run, at most once. Its record begins with ``heading``."""
    log, raw = log_path(action.run), f"{HOME}/output"

    cause = f"grep -a -E '^(TASK|RUNNING HANDLER|fatal:|failed:) ' {log} | grep -a -B1 '^fa' | tail -n 2 | tr '\\n' ' '"
    summary = statuses = ""
    if action.run in APT_RUNS:
        cause = f"grep -a -E '{_APT_CAUSE}' {log} | head -n 1"
        summary = """$(grep -a ' not upgraded' "$1/updates" | head -n 1)$(cat "$1/remarks")"""
    elif isinstance(action, GrowFileSystems):
        sizes = "".join(f"{path}:{mib}," for path, mib in action.sizes)
        statuses = (
            f'test $status != 1 || result="$result statuses=$(cat "$1/statuses") sizes={sizes}"\n'
        )
        cause = f"grep -a -E '^(scsi|virtio)[0-9]+ (did not grow|is not mounted): ' {log} | tr '\\n' ' '"

    def record(rest: str) -> str:
        others = f"grep -a -v '^{action.run.value} ' {RECORDS}"
        line = f"printf '%s %s\\n' {shlex.quote(heading)} \"$$ {rest}\""
        return f"{{ {others}; {line}; }} > {RECORDS}.new && sync {RECORDS}.new && mv {RECORDS}.new {RECORDS}"

    return f"""umask 077
mkdir "$1/started" || exit 0
export HOME=/root LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
rm -f {log}
{record("running 0 0 ")} || {{ rm -rf "$1"; exit 1; }}
timeout -k 30 {action.timeout_s} sh "$1/job.sh" "$1" < /dev/null > {raw} 2>&1
status=$?
export LC_ALL=C
if test $status = 0 && test -e "$1/has-plays"; then
  grep -a -c '^changed: ' {raw} > "$1/changes"
  grep -a -q ' : ok=' {raw} || {{ echo '{_NO_PLAY}' >> {raw}; status=1; }}
fi
if test -s "$1/masks"; then awk '{_MASK}' "$1/masks" {raw}; else cat {raw}; fi | tail -c {LOG_BYTES_MAX} > {log}
state=succeeded
error={summary}
if test $status != 0; then
  state=failed
  error=$({cause})
  test -n "$error" || error=$(grep -a -E '^(ERROR!|.ERROR.:|E:)' {log} | tail -n 1)
  test -n "$error" || error="exit status $status: $(tail -n 1 {log})"
  test $status != 124 || error='it did not end within {action.timeout_s} s'
fi
result="$state $(cat "$1/changes") $(cat "$1/reboot") $(printf %s "$error" | head -c 1500)"
{statuses}rm -rf "$1" {raw} {_TEMPORARY}
{record("$result")}
"""


def update_job(kind: RunKind) -> str:
    """Return the script that counts the updates of packages, and installs them unless it only checks."""
    keep = "-o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold"
    install = (
        f"{_APT} {keep} {_UPGRADE} || exit 1\n{_SAME_KERNEL}" if kind is RunKind.UPDATE else ""
    )
    return f"""umask 022
{wait_for_cloud_init()}
{_APT} -o APT::Update::Error-Mode=any update > "$1/lists" 2>&1 || {{ cat "$1/lists"; exit 1; }}
cat "$1/lists"
{_APT} --simulate {_UPGRADE} > "$1/updates" || exit 1
grep '^Inst ' "$1/updates"
grep -c '^Inst ' "$1/updates" > "$1/changes"
{install}
{_REMARKS}{_NEEDS_REBOOT}"""


def grow_job(action: GrowFileSystems) -> str:
    """Return the script that mounts and grows each disk, also after a failure.

    cloud-init grows and mounts disks too. Before a run has started and is recorded, only growth is allowed.
    The exit statuses of the scripts tell a refused layout from a failure.
    """

    def or_keep_status(step: str) -> str:
        return f' || printf %s "{step}:$?," >> "$1/statuses"\n'

    mounts = "".join(
        f'test ! -d "$1/started" || sh "$1/{MOUNT_SCRIPT}"'
        f" {shlex.join((one.slot, one.serial, one.path, one.new_file_system))}"
        + or_keep_status(MOUNT_PREFIX + one.slot)
        for one in action.mounts
    )
    calls = "".join(
        f'sh "$1/{GROW_SCRIPT}" {shlex.join(map(str, disk))}{or_keep_status(disk[0])}'
        for disk in action.disks
    )
    return f"""{wait_for_cloud_init(action.timeout_s // 2)}
rm -f "$1/statuses"
{mounts}{calls}test ! -e "$1/statuses"
"""


def provision_job(action: RunAction, digest: str) -> str:
    """Return the script that unpacks the files of ``digest`` if they were sent, and starts them."""
    folder = f"{HOME}/files/{digest}"
    is_check = action.run is RunKind.DRIFT_CHECK
    return f"""umask 022
{wait_for_cloud_init(action.timeout_s)}
for name in $(ls {HOME}/files); do
  test "$name" = {digest} || test "$name" = '{action.fallback}' || rm -rf "{HOME}/files/$name"
done
if test -s {_FILES}; then
  rm -rf {folder} && mkdir {folder} && tar -xzmf {_FILES} -C {folder} || exit 1
fi
exec sh {folder}/start.sh "$1" {folder} {"--check" if is_check else ""}
"""


def start_playbooks(provision: DesiredProvision) -> str:
    """Return the script that runs playbooks in the folder ``$2``, with the option ``$3``."""
    playbooks = " ".join(f'"$2/{path}"' for path in provision.playbooks)
    return f"""if test -z "$3" && ! which ansible-playbook > /dev/null; then
  {_APT} update
  {NO_RESTARTS} {_APT} install --no-install-recommends ansible-core python3-apt || exit 1
fi
cd "$2/{provision.playbooks[0].rpartition("/")[0]}" || exit 1
export ANSIBLE_HOME="$1/ansible" ANSIBLE_LOCAL_TEMP="$1/local" ANSIBLE_REMOTE_TEMP={_TEMPORARY}
export ANSIBLE_ROLES_PATH="$2/provision/roles:/etc/ansible/roles:/usr/share/ansible/roles"
export ANSIBLE_COLLECTIONS_PATH="$2/provision/collections:/usr/share/ansible/collections"
export ANSIBLE_STDOUT_CALLBACK=default ANSIBLE_NOCOLOR=1 ANSIBLE_NOCOWS=1 ANSIBLE_PIPELINING=1
export ANSIBLE_NO_TARGET_SYSLOG=1 ANSIBLE_PYTHON_INTERPRETER=auto_silent
export ANSIBLE_TRANSFORM_INVALID_GROUP_CHARS=ignore
touch "$1/has-plays"
exec ansible-playbook -i "$2/inventory.json" -e "@$2/vars.json" -e "@$1/secrets.yml" $3 {playbooks}
"""


def start_script(provision: DesiredProvision, variables: Mapping[str, object]) -> str:
    """Return the script that runs the user's script in the folder ``$2``."""
    first = provision.files[provision.script].partition(b"\n")[0].decode(errors="replace")
    words = first[2:].strip().split(maxsplit=1) if first.startswith("#!") else []
    return f"""cd "$2/{provision.script.rpartition("/")[0]}" || exit 1
{exports(variables)}
. "$1/secrets.sh"
exec {shlex.join(words or ["sh", "-e"])} "$2/{provision.script}"
"""


def exports(variables: Mapping[str, object]) -> str:
    """Return the lines that put variables into the environment. Other values than text are JSON."""
    return "".join(
        f"export {name}={shlex.quote(value if isinstance(value, str) else json.dumps(value))}\n"
        for name, value in variables.items()
    )
