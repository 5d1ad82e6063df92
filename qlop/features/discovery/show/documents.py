"""Give the results of ``qlop discover`` the form of JSON."""

from collections.abc import Iterable, Mapping

from qlop.features.discovery.show.texts import proposed_text
from qlop.model.features.discovery import Probed, Remark, Scope, Written
from qlop.model.guest.added_checks import AddedChecks, EditedManifest, Revision, StatedAddress
from qlop.model.text.json_value import Document, Plain, documents_in, json_value


def of_scope(scope: Scope) -> Document:
    """Return what would be probed."""
    return {
        "run": scope.run,
        "cluster": scope.cluster,
        "addresses": [
            {
                "guest": place.guest.name,
                "vmid": place.guest.vmid,
                "address": place.address,
                "card": place.card or None,
            }
            for target in scope.targets
            for place in target.places
        ],
        "ports": [*scope.ports],
        "has_targets": bool(scope.targets),
        "skipped": _remarks(scope.skipped),
        "left_out": [guest.vmid for guest in scope.left_out],
    }


def of_probed(probed: Probed) -> Document:
    """Return the proposals, and what has got none."""
    return {
        "proposals": [
            {
                "guest": one.target.label,
                "name": one.target.word,
                "guests": [{"name": own.name, "vmid": own.vmid} for own in one.target.guests],
                "managed": bool(one.target.service),
                "checks": [*map(proposed_text, one.checks)],
                "tightened": [*map(proposed_text, one.tightened.values())],
                "titles": [*one.titles.values()],
                "unchecked_databases": [*one.databases],
                "address": one.target.stated.address if one.target.stated else None,
            }
            for one in probed.proposals
            if one.is_new
        ],
        "only_system": [one.target.label for one in probed.proposals if one.proves_only_system],
        "problems": _remarks(probed.remarks),
    }


def of_written(written: Written) -> Document:
    """Return what was written, and what the caller can write."""
    return {
        "file": written.file,
        "listed": [*written.listed],
        "manifests": [*map(of_patch, written.patches)],
        "unwritten": [
            {
                "service": one.service,
                "items": json_value(one.items),
                "stated": json_value(one.stated),
                "revised": [
                    {"old": json_value(own.old), "new": json_value(own.new)} for own in one.revised
                ],
            }
            for one in written.unwritten
        ],
        "refusal": written.refusal,
        "warning": written.warning,
    }


def of_patch(patch: EditedManifest) -> Document:
    """Return the edit of one manifest."""
    return {
        "service": patch.service,
        "file": patch.file or None,
        "diff": patch.diff,
        "commit": patch.commit or None,
        "next_step": patch.next_step,
        "problem": patch.problem,
    }


def parse_unwritten(document: Mapping[str, Plain]) -> list[AddedChecks]:
    """Return ``unwritten`` of the document of ``of_written``."""
    found = []
    for one in documents_in(document.get("unwritten")):
        stated = None
        match one["stated"]:
            case {"slot": str(slot), "address": str(address), "prefix": int(prefix)}:
                stated = StatedAddress(slot=slot, address=address, prefix=prefix)
            case _:
                pass
        items = tuple(documents_in(one["items"]))
        pairs = (
            documents_in([own["old"], own["new"]]) for own in documents_in(one.get("revised"))
        )
        revised = tuple(Revision(old=old, new=new) for old, new in pairs)
        found.append(
            AddedChecks(service=str(one["service"]), items=items, stated=stated, revised=revised)
        )
    return found


def _remarks(remarks: Iterable[Remark]) -> Plain:
    return [
        {
            "guest": one.label,
            "reason": one.reason,
            "remedy": one.remedy,
            "expected": one.is_expected,
            "takes_address": one.takes_address,
        }
        for one in remarks
    ]
