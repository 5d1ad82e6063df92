"""Remember how the value record of a guest was when qlop began to restore its removed keys.

Without a written ``changes.removed``, qlop restores only the keys that are removed from then on. So
an upgrade, a lost journal or the end of ``removed: keep`` changes no guest, not even its notes.
"""

from hashlib import sha256

from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.value_record import proof_of
from qlop.model.history.by_hand import Baseline
from qlop.model.history.records import History
from qlop.model.observed.config_versions import as_running
from qlop.model.observed.state import ObservedGuest
from qlop.rules.ownership.marks import config_of
from qlop.rules.reverts import fields, removed_keys


def of_guest(want: DesiredGuest, guest: ObservedGuest, history: History) -> Baseline:
    """Return the baseline of a guest in use, for the journal."""
    have = config_of(guest)
    record = removed_keys.record_of(have)
    known = removed_keys.known_baseline(want, guest, history)
    proofs = []
    for name in sorted(removed_keys.left(want, guest, history)):
        earlier = record[name].earlier
        # A key that returns gets a new entry. With the same earlier value, it has the same proof.
        has_earlier = fields.value_of(guest, as_running(have), name) == earlier
        if not (has_earlier and name in fields.declared(want)):
            proofs.append(proof_of(name, earlier))
    digest = _digest(want)
    if known is not None and known.digest != digest:
        digest = ""
    return Baseline(left=tuple(proofs), digest=digest)


def needs_exact_record(want: DesiredGuest, guest: ObservedGuest, history: History) -> bool:
    """Return whether qlop may write the notes of a guest only for their record."""
    policy = want.change_policy
    if not policy.has_baseline:
        return policy.restores_removed
    known = removed_keys.known_baseline(want, guest, history)
    return known is not None and known.digest != _digest(want)


def _digest(want: DesiredGuest) -> str:
    return sha256(" ".join(sorted(fields.declared(want))).encode()).hexdigest()[:12]
