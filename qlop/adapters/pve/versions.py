"""The versions of PVE that qlop supports."""

OLDEST = (8, 2)
"""The oldest version whose API was checked (``docs/compatibility.md``)."""
NEWEST = (9, 3)
"""The newest version that was checked. A later 9.x is probably compatible too."""


def remark_on(version: tuple[int, int, int]) -> str:
    """Return a warning about the version of a cluster, empty if qlop supports it."""
    oldest, newest = f"{OLDEST[0]}.{OLDEST[1]}", f"{NEWEST[0]}.{NEWEST[1]}"
    name = f"PVE {version[0]}.{version[1]}"
    if version[:2] < OLDEST:
        return (
            f"{name} is older than {oldest}, the oldest supported"
            " version: calls may be refused. Upgrade the cluster"
        )
    if version[0] > NEWEST[0]:
        return (
            f"{name} is newer than {newest}, the newest supported version. Check for a newer qlop"
        )
    if version[:2] > NEWEST:
        return f"{name} is newer than {newest}, the newest version that qlop was tested with"
    return ""
