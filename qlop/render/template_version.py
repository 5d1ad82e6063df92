"""Show from which version of a template a guest was built, and whether it follows the template."""

from qlop.model.desired.change_policy import REPLACE
from qlop.model.desired.source_name import has_version, source_name, source_text, without_version
from qlop.model.desired.state import CloneSource, DesiredGuest
from qlop.model.guest.build_mark import template_of
from qlop.model.guest.owner_mark import OwnerMark, is_ours
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.render.change_policy import mode_word


def built_from_text(given: PlanInput, have: ObservedGuest | None) -> str:
    """Return the version of a guest, and the current one if it differs. Empty without a version."""
    mark = _mark(have) if have is not None else None
    if mark is None or not has_version(mark.build):
        return ""
    tested = {}
    for guest in given.observed.guests.values():
        own = _mark(guest) if guest.template else None
        found = template_of(own) if is_ours(own, given.desired.cluster.name, guest.vmid) else None
        if found is not None and found[1].has_passed:
            name, build = found
            source = CloneSource(template=name, version=f"{build.version}-{build.digest}")
            if without_version(source_name(source)) == without_version(mark.build):
                tested[build.version] = source_name(source)
    current = tested[max(tested)] if tested else mark.build
    newer = "" if current == mark.build else f"; new guests get {source_text(current)}"
    return f"{source_text(mark.build)}{newer}"


def follow_text(want: DesiredGuest) -> str:
    """Return the mode for new versions, empty if the guest does not follow its template."""
    if not isinstance(want.source, CloneSource) or not want.source.follows:
        return ""
    mode = want.change_policy.for_new_version().fields[REPLACE]
    return f"{source_text(source_name(want.source))} (changes: {mode_word(mode)})"


def _mark(guest: ObservedGuest) -> OwnerMark | None:
    return guest.config.value.mark if isinstance(guest.config, Known) else None
