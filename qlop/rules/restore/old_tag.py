"""Protect a container that may have another OCI image than its manifest.

It keeps its variables, because those in the manifest may fit only the other image. The image of an
adopted container is unknown. A restore or its undo may have undone a bad update, so only an
approval repeats that.
"""

from dataclasses import replace

from qlop.model.desired.change_policy import REPLACE, ChangeMode, strictest
from qlop.model.desired.source_name import OLD_IMAGE, source_name, source_text
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.impact import Impact
from qlop.model.guest.source_file import OCI
from qlop.model.observed.state import ObservedGuest
from qlop.rules.ownership.marks import mark_of


def warning(want: DesiredGuest, guest: ObservedGuest) -> str:
    """Return the warning for such a container, empty for all other guests."""
    mark, wanted = mark_of(guest), source_name(want.source)
    if not mark.build and OCI in wanted:
        return (
            "qlop does not know the image of this container. So it applies no other tag, variables"
            " or entry point. To change variables and entry point, write source: {existing: true}"
            f" and vmid: {guest.vmid}. For another image, create a second service."
        )
    if OCI not in mark.build + wanted or wanted in {"", mark.build.removesuffix(OLD_IMAGE)}:
        return ""
    has_returned = sum(turn.vmid == guest.vmid for turn in mark.line) > 1
    if OCI in mark.build and (has_returned or mark.build.endswith(OLD_IMAGE)):
        cause = "A restore has brought back"
    elif want.change_policy.of_field(REPLACE) is ChangeMode.IGNORE:
        cause = "The manifest has `replace: ignore`, so the container keeps"
    else:
        return ""  # The replacement is planned or reported, and ``until_replaced`` keeps them.
    return (
        f"{cause} {source_text(mark.build)}. Its variables and its entry point are not changed."
        " To keep this image, write its tag and its variables in the manifest."
    )


def with_question(want: DesiredGuest, guest: ObservedGuest) -> DesiredGuest:
    """Return the desired guest. No policy replaces such a container without an approval."""
    if not warning(want, guest):
        return want
    policy = want.change_policy
    mode = strictest(policy.of(REPLACE, Impact.DOWNTIME), ChangeMode.ASK)
    return replace(want, change_policy=replace(policy, fields={**policy.fields, REPLACE: mode}))
