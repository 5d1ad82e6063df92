"""Recognise a guest agent that its distribution restricts, and say how to lift the limits.

RHEL, Rocky and Alma block the commands for programs and files, and SELinux confines the agent.
"""

from datetime import timedelta

BOOT = timedelta(minutes=3)
"""For this time after a start, a silent agent is no problem that a person has to solve."""

HUNG_AFTER = timedelta(minutes=5)
"""An agent that has answered before, and is silent for so long, is a sign that its VM hangs."""

SILENT = "QEMU guest agent is not running"
"""The error of ``assert_agent_available`` (PVE/QemuServer/Agent.pm). The VM may hang or boot, or
only the service of the agent is stopped."""

RUN_COMMANDS = frozenset({"guest-exec", "guest-exec-status"})
READ_COMMANDS = frozenset({"guest-file-open", "guest-file-read", "guest-file-close"})

ALLOW_COMMANDS = (
    r"sed -i -E 's/^(FILTER_RPC_ARGS|BLOCK_RPCS|BLACKLIST_RPC)=.*/\1=/' /etc/sysconfig/qemu-ga"
    " && systemctl restart qemu-guest-agent"
)
"""The name of the setting depends on the release."""
ALLOW_IN_SELINUX = "semanage permissive -a virt_qemu_ga_t"


def unblock(guest: str) -> str:
    """Return how to allow all commands of the agent in a guest."""
    return (
        f"On RHEL, Rocky and Alma, run in {guest}: `{ALLOW_COMMANDS}` and `{ALLOW_IN_SELINUX}`."
        " For new guests, do the same in a VM before it becomes their template."
        " See docs/software.md#software."
    )


def remedy(error: str, guest: str = "the guest") -> str:
    """Return what to do if an error comes from such a limit, else empty text."""
    if "guest-" in error and "has been disabled" in error and "frozen" not in error:
        return f"The guest agent blocks this command. {unblock(guest)}"
    if "Agent error" in error and "Permission denied" in error:
        return f"If {guest} has SELinux, run there: `{ALLOW_IN_SELINUX}`. See docs/software.md#software."
    return ""
