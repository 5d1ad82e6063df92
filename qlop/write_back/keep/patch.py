"""Edit the manifest of a guest so that it keeps the changes by hand, and check the result."""

import posixpath
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from qlop.manifest.export import edit, write_manifests
from qlop.manifest.export.edit import Edit, EditError
from qlop.manifest.export.live_values import LiveValues
from qlop.manifest.inherit import merge
from qlop.manifest.inherit.resolve import Resolver
from qlop.manifest.load import Loaded, load
from qlop.manifest.yaml.paths import value_at
from qlop.model.desired.change_policy import POWER, ChangeMode
from qlop.model.desired.manifest_files import SourceFile, SourceTree
from qlop.model.desired.patch import Patch, Wishes
from qlop.model.desired.state import Desired, DesiredGuest
from qlop.model.guest import variables, wording
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.guest.owner_mark import OWN_TAG
from qlop.model.history.by_hand import HandState
from qlop.model.messages.finding import Severity
from qlop.model.plan.change_text import PRIVATE
from qlop.model.plan.plan import NOTES, Change
from qlop.model.secrets.masking import Masker
from qlop.model.secrets.secret import PASSWORD_OPTION
from qlop.model.value_class import value_class
from qlop.rules.config import config_diff, drives
from qlop.rules.ownership.marks import config_of
from qlop.rules.reverts import fields
from qlop.write_back.keep.around import Surroundings
from qlop.write_back.keep.commit import adds_own_tag
from qlop.write_back.keep.file_diff import diff_of
from qlop.write_back.keep.live_guest import (
    LiveGuest,
    differences,
    is_unnamed,
    last_undone,
    still_running,
    unlisted_disks,
    with_changes,
)

_REASONS = {
    variables.OPTION: "a variable may be a secret. Write it into container.env yourself",
    PASSWORD_OPTION: "a password is a secret. Store it with `qlop secret`",
    NOTES: "qlop replaces {name}, {index} and {service} in a manifest. Reword the notes in PVE",
}
_MAY_BE_A_COMMIT = "A difference is not written, because it may come from a commit."
_ON_BOOT = "onboot"


class _RefusedError(Exception):
    """The manifest must not be written. The message says why."""


@value_class
class _Edited:
    """The checked edit for some fields: the new file, and the guest that it describes."""

    values: LiveValues
    content: bytes
    after: DesiredGuest


def patch_for(tree: SourceTree, live: LiveGuest, wishes: Wishes, *, folder: str = "") -> Patch:
    """Return the edit that keeps the changes of a guest. ``folder`` is the tree's place in git."""
    loaded = load(tree)
    if loaded.desired is None:
        problem = f"The manifests in {tree.root} have errors. `qlop validate` lists them."
        return Patch(guest=live.name, problem=problem)
    if live.name not in loaded.desired.guests:
        problem = f"The manifests in {tree.root} have no guest {live.name}. Run `git pull` there."
        return Patch(guest=live.name, problem=problem)
    patch = _Keeper(tree, loaded, loaded.desired, live, wishes).patch(folder)
    if patch.problem or wishes.undone or not live.around:
        return patch
    return Surroundings(tree, loaded, live, wishes).added_to(patch, folder)


class _Keeper:
    def __init__(
        self, tree: SourceTree, loaded: Loaded, desired: Desired, live: LiveGuest, wishes: Wishes
    ) -> None:
        self._tree, self._loaded, self._desired = tree, loaded, desired
        self._live, self._wishes, self._want = live, wishes, desired.guests[live.name]
        self._entry = loaded.memory.services[self._want.service].origins.entry
        self._file = next(one for one in tree.files if one.path == self._entry.document.file)
        back = still_running(live)
        self._undone = [one for one in last_undone(live, self._want) if one not in back]
        self._open = [one for one in live.changes if one.state is HandState.OPEN]
        if wishes.undone:
            back += self._undone
        self._back = {one.field for one in back}
        self._guest = with_changes(live.replicas[live.name], back)
        self._differing = self._differences(self._want)
        self._with_shutdown = {_ON_BOOT} if self._would_boot(self._chosen()) else set()
        """``qlop keep`` changes no other field of the guest in PVE."""

    def _differences(self, want: DesiredGuest) -> set[str]:
        found = differences(want, self._guest, self._live.templates)
        if want.change_policy.asks_by_hand and not self._wishes.notes:
            found.discard(NOTES)  # Edited notes match the manifest.
        return found

    def _would_boot(self, names: set[str]) -> bool:
        """Return whether the next boot of the node would end the shutdown that is kept."""
        return (
            names & {POWER, _ON_BOOT} == {POWER}
            and self._guest.power is Power.STOPPED
            and fields.has_value(self._guest, config_of(self._guest), _ON_BOOT, "1")
            and self._want.change_policy.of_field(_ON_BOOT) is not ChangeMode.IGNORE
        )

    def patch(self, folder: str) -> Patch:
        names = self._chosen()
        patch = Patch(guest=self._live.name, file=self._file.path)
        try:
            edited, refused = self._edited_with_most(names)
        except _RefusedError as error:
            return replace(patch, problem=str(error), lines=self._values(names).lines())
        values, after = edited.values, edited.after
        left = self._differences(after) - self._with_shutdown
        left |= self._still_unnamed(after, names)
        if values.edits:
            path = posixpath.normpath(posixpath.join(folder, self._file.path))
            effect = self._effect(after, names - refused.keys())
            patch = replace(
                patch,
                content=edited.content,
                diff=diff_of(path, self._file.content, edited.content),
                summary=f"{self._file.path}: {_listed(values.words)}. {effect}",
            )
        else:
            state = "has no change that qlop can keep" if left else "matches its manifest"
            patch = replace(patch, summary=f"{self._live.name} {state}. Nothing was written.")
        doubts = {one.field for one in self._open if not one.is_certain}
        doubts = doubts if self._live.has_history else left
        left_out = {name: self._why_left_out(name, refused) for name in sorted(left & names)}
        notes = (*left_out.values(), *values.inheritance, *self._notes(left, names))
        left_out |= dict.fromkeys(sorted(left & doubts - names), _MAY_BE_A_COMMIT)
        return replace(
            patch,
            notes=notes,
            is_complete=not left_out,
            left_out=left_out,
            inheritance=tuple(values.inheritance),
        )

    def _edited_with_most(self, names: set[str]) -> tuple[_Edited, dict[str, str]]:
        """Return the edit for these fields, and why it lacks some that have no key yet.

        Raises:
            _RefusedError: if the fields that the manifest names can't be written.
        """
        optional = self._still_unnamed(self._want, names)
        try:
            return self._edited(names), {}
        except _RefusedError:
            if not optional:
                raise
        taken = names - optional
        edited, refused = self._edited(taken), dict[str, str]()
        for name in 2 * sorted(optional):  # A gateway is valid only after its address.
            if name in taken:
                continue
            try:
                edited = self._edited(taken | {name})
            except _RefusedError as error:
                refused[name] = str(error)
            else:
                taken.add(name)
                refused.pop(name, None)
        return edited, refused

    def _edited(self, names: set[str]) -> _Edited:
        values = self._values(names)
        if not values.edits:
            return _Edited(values=values, content=self._file.content, after=self._want)
        try:
            content, after = self._checked(values.edits, names)
        except EditError as error:
            raise _RefusedError(str(error)) from None
        return _Edited(values=values, content=content, after=after)

    def _still_unnamed(self, want: DesiredGuest, names: set[str]) -> set[str]:
        """Return the changed fields among ``names`` for which a manifest has no key."""
        unnamed = {change.field for change in self._open if is_unnamed(change)}
        return {
            name
            for name in unnamed & names - fields.declared(want).keys()
            if want.change_policy.of_field(name) is not ChangeMode.IGNORE
        }

    def _why_left_out(self, name: str, refused: Mapping[str, str]) -> str:
        if name in refused:
            return f"Not written: {wording.key_text(self._want.kind, name)}. {refused[name]}"
        reason = _REASONS.get(name, "the service can't say this. Edit its manifest or profile")
        if name == NOTES and self._is_withheld(name):
            reason = "notes often contain passwords. To write them, add --notes to `qlop keep`"
        elif name in PRIVATE:
            reason = "it may contain a secret. Edit this key in the manifest yourself"
        elif self._is_withheld(name):
            reason = "its value looks like a secret"
        return f"Not written: {name}, because {reason}."

    def _chosen(self) -> set[str]:
        """Return the fields to write."""
        known = {one.field for one in self._open if one.is_certain} | self._back
        known -= {POWER} - self._differing  # No manifest says that a guest is paused.
        if self._wishes.notes and self._has_other_notes():
            known.add(NOTES)
        if self._wishes.everything:
            return self._differing | known | unlisted_disks(self._live, self._want)
        # A device is one field, so a change of it includes its properties.
        found = {name for name in self._differing if {name, fields.key_of(name)} & known}
        # Another volume in a slot shows as a change of its storage or its size.
        found |= self._differing & {fields.key_of(name) for name in known}
        listed = {one.slot for one in self._want.disks} | {one.slot for one in self._want.nics}
        named = fields.declared(self._want).keys() | listed
        return found | (known - named)

    def _has_other_notes(self) -> bool:
        if NOTES in self._want.options:
            return NOTES in self._differing
        return bool(fields.value_of(self._guest, config_of(self._guest), NOTES))

    def _values(self, names: Collection[str]) -> LiveValues:
        entries = write_manifests.entries_of(self._loaded)
        cluster = next(one for one in entries if one.kind == "Cluster")
        resolver = Resolver(cluster, {one.name: one for one in entries if one.kind == "Profile"})
        service = self._desired.services[self._want.service]
        kind = resolver.resolve(self._entry).spec.type
        inherited = resolver.base(service.profiles, kind or "")
        own = value_at(self._entry.document.data, self._entry.spec_path)
        if own != self._entry.spec:  # A load balancer or a VPN adds values to its service.
            spec = merge.overlay(inherited.spec, self._entry.spec)
            inherited = merge.Base(spec=spec, labels={})
        replicas = [self._desired.guests[one] for one in service.guests]
        live = (self._guest, config_of(self._guest))
        want = drives.with_cloud_init_slot(self._want, live[1])
        values = LiveValues(own if isinstance(own, dict) else {}, inherited, want, replicas, live)
        values.take([name for name in names if not self._is_withheld(name)])
        if self._with_shutdown:
            values.stay_off_at_boot()
        values.remove_needless_overrides()
        return values

    def _is_withheld(self, name: str) -> bool:
        if name == NOTES:
            return not self._wishes.notes
        if name in PRIVATE:
            return True
        value = fields.value_of(self._guest, config_of(self._guest), name)
        return Masker().masked(value) != value

    def _checked(self, edits: Sequence[Edit], names: set[str]) -> tuple[bytes, DesiredGuest]:
        """Return the new file and the guest that it describes, if only this guest is affected."""
        document = self._entry.document
        if self._file.path.startswith("../"):
            raise _RefusedError(f"Other clusters share the file {self._file.path}.")
        placed = (replace(one, path=(*self._entry.spec_path, *one.path)) for one in edits)
        content = edit.edited(
            self._file.content, str(document.data["kind"]), self._entry.name, placed
        )
        file = SourceFile(path=self._file.path, content=content, size_bytes=len(content))
        files = tuple(file if one is self._file else one for one in self._tree.files)
        loaded = load(replace(self._tree, files=files), self._loaded)
        if loaded.desired is None:
            error = next(one for one in loaded.findings if one.severity is Severity.ERROR)
            hint = f" ({error.hint})" if error.hint else ""
            raise _RefusedError(f"The manifest would be invalid: {error.message}{hint}.")
        after = loaded.desired.guests[self._live.name]
        before = {one.field for one in self._changes(self._want)}
        new = self._differences(after) - self._differing
        new |= {one.field for one in self._changes(after) if not adds_own_tag(one)} - before
        if new := new - {config_diff.OWNER_MARK} - self._with_shutdown:
            raise _RefusedError(f"qlop would then change {', '.join(sorted(new))} of the guest.")
        for name, other in self._desired.guests.items():
            if name != after.name:
                self._check_other(other, loaded.desired.guests[name], names)
        return content, after

    def _changes(self, want: DesiredGuest) -> list[Change]:
        return config_diff.config_diff(want, self._guest, config_of(self._guest)).changes

    def _check_other(self, before: DesiredGuest, after: DesiredGuest, names: set[str]) -> None:
        if replace(before, origin=after.origin) == after:
            return
        if before.service != self._want.service:
            raise _RefusedError(f"The edit would also change {before.name}.")
        guest, templates = self._live.replicas.get(before.name), self._live.templates
        if self._wishes.all_replicas:
            return
        state = "can't be compared now"
        if guest is not None:
            new, old = (differences(one, guest, templates) for one in (after, before))
            if not (affected := (new - old - self._with_shutdown) | (new & names)):
                return
            state = f"differs from {self._live.name} in {', '.join(sorted(affected))}"
        for_all = _keep_command(self._live.name, "--all-replicas", names)
        raise _RefusedError(
            f"All guests of the service {before.service} have one manifest, but {before.name} {state}. To"
            f" give all of them these values: `{for_all}`."
        )

    def _effect(self, after: DesiredGuest, names: set[str]) -> str:
        """Return what qlop does when the new manifest is in force."""
        others = ""
        if self._wishes.all_replicas and len(self._desired.services[after.service].guests) > 1:
            others = " and the other replicas"
        if self._back:
            return f"qlop then gives the guest{others} these values again."
        text = "The guest does not change."
        if fields.TAGS in names and any(map(adds_own_tag, self._changes(after))):
            text = f"qlop then adds its tag {OWN_TAG} to the guest."
        if self._with_shutdown:
            text = "qlop then turns Start at boot off, so that the guest stays off."
        kept = {*map(fields.key_of, names)}
        if pending := [
            *kept.intersection(config_diff.managed_pending(after, config_of(self._guest)))
        ]:
            modes = {after.change_policy.of(key, Impact.REBOOT) for key in pending}
            is_unasked = modes <= _UNASKED and not any(one.origin for one in self._open)
            step = "reboots the guest" if is_unasked else "does not reboot it unasked"
            text = f"PVE applies {_listed(sorted(pending))} at the next start, and qlop {step}."
        return f"{text} qlop gives the other replicas these values." if others else text

    def _notes(self, left: set[str], names: set[str]) -> Iterator[str]:
        name = self._live.name
        is_started = POWER in names and self._guest.power is Power.RUNNING
        if is_started and self._want.options.get(_ON_BOOT) == "0" and _ON_BOOT not in names:
            yield "Start at boot is still off. To let PVE start the guest with its node, write onBoot: true."
        if waiting := sorted(left - names):
            yield (
                f"Not written: {_listed(waiting)}. qlop has no record of such a change in PVE, so"
                f" a commit may be waiting. To write the guest's values anyway: `qlop keep {name}"
                " --force`."
            )
        if self._undone and not self._wishes.undone:
            undone = _listed(sorted(one.field for one in self._undone))
            way_back = _keep_command(name, "--undone", {change.field for change in self._undone})
            yield f"qlop has undone a change of {undone}. To get it back: `{way_back}`."
        elif self._wishes.undone and not self._back:
            yield f"qlop knows no undone change of {name} that it can bring back."


_UNASKED = frozenset({ChangeMode.DO, ChangeMode.WINDOW})


def _keep_command(name: str, option: str, written: Collection[str]) -> str:
    return f"qlop keep {name} {option}{' --notes' if NOTES in written else ''}"


def _listed(words: Sequence[str]) -> str:
    return ", and ".join(filter(None, (", ".join(words[:-1]), *words[-1:])))
