"""Tell qlop's own user from the others in PVE's tasks and logs."""

ROOT = "root@pam"


def is_qlop(user: str, caller: str) -> bool:
    """Return whether a user is qlop's token ``caller``. A standby has another token of that user."""
    owner = caller.partition("!")[0]
    return bool(caller) and (user == caller or (owner != ROOT and user.startswith(f"{owner}!")))


def may_be_script(user: str) -> bool:
    """Return whether a user is root or an API token."""
    return user == ROOT or "!" in user
