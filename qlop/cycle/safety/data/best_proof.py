"""Check that the protection of a tested backup ends only for one that is proven as well."""

from collections.abc import Iterator

from qlop.cycle.safety.finding import refused
from qlop.model.action.action import ProtectBackup
from qlop.model.features.restore_tests import CopyProof, RestoreTested, TestResult
from qlop.model.messages.finding import Finding
from qlop.model.plan.plan import Plan, PlanInput


def check_tested_backups(inputs: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield each end of a protection after which a retention could delete the best proof."""
    archives = inputs.observed.archives
    for planned in plan.on_guests:
        action = planned.action
        if not isinstance(action, ProtectBackup) or action.protected:
            continue
        listed = archives.everywhere(action.vmid, action.kind) if archives is not None else []
        others = {backup.volume for backup in listed if backup.is_usable} - {action.volume}
        tests = inputs.history.restore_tests.get((planned.service, planned.index), ())
        passed = [test for test in tests if test.result is TestResult.PASSED]
        own = [test for test in passed if test.backup == action.volume]
        successors = [test for test in passed if test.backup in others]
        if not all(any(_is_as_good(new, old) for new in successors) for old in own):
            why = f"ends the protection of {action.volume}, but no other backup is proven as well"
            yield refused(planned, "best-backup", why)


def _is_as_good(new: RestoreTested, old: RestoreTested) -> bool:
    if new.proof is None and old.proof is None:
        return True
    has = new.proof or CopyProof()
    needed = old.proof or CopyProof(has_application=True)  # Releases up to 1.6 recorded no checks.
    return has.has_application >= needed.has_application and {*has.facts} >= {*needed.facts}
