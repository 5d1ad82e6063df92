"""Describe how scripts use apt in a guest, where other programs use it too."""

import shlex

LOCK_WAIT_S = 600
CLOUD_INIT_WAIT_S = 300
_PAUSE_S = 2

_REPEAT = f"""export LC_ALL=C.UTF-8 LANGUAGE=
errors=$(mktemp) || exit
waited=0
until
  apt-get "$@" 2> "$errors"
  status=$?
  test $status = 0 || test $waited -ge {LOCK_WAIT_S} || ! grep -q "^E: Could not get lock" "$errors"
do
  test $waited != 0 || echo "Waiting for another program that uses apt"
  sleep {_PAUSE_S}
  waited=$((waited + {_PAUSE_S}))
done
cat "$errors" >&2
rm -f "$errors"
exit $status"""

APT_GET = f"sh -c {shlex.quote(_REPEAT)} apt-get"
"""``apt-get`` that waits for all its locks. ``DPkg::Lock::Timeout`` covers only those of dpkg, not
those of the package lists and the downloads."""

NO_RESTARTS = "NEEDRESTART_SUSPEND=1"
"""Without this variable, Ubuntu restarts services after each installation, also the guest agent."""


def wait_for_cloud_init(limit_s: int = CLOUD_INIT_WAIT_S) -> str:
    """Return the line that waits for cloud-init, which writes the sources of apt at the first boot."""
    wait = f"timeout {limit_s} cloud-init status --wait > /dev/null 2>&1"
    return f"if test -d /run/cloud-init; then {wait}; fi"
