"""Edit the manifests for a person, who has pressed Keep or has run a command."""

from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import replace

from qlop.model.desired.manifest_edit import ManifestEdit, WriteError
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.desired.offer import OUTDATED, Consent, Offer, as_seen, not_deleted
from qlop.model.desired.own_branch import Kind, Purpose
from qlop.model.desired.patch import Patch, Wishes
from qlop.model.ids import GuestName, VmId
from qlop.model.messages.command_error import CommandError
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.value_class import value_class
from qlop.write_back.keep import choice
from qlop.write_back.keep.edited_guest import DeletedGuest, NewGuest, deleted_guest
from qlop.write_back.keep.keeper import Keeper, unwritten


@value_class
class Requests:
    """The ``Edits`` of the daemon."""

    keeper: Keeper
    look: Callable[[Collection[VmId]], Awaitable[None]]
    """Waits for a cycle that has read these guests again."""
    on_consent: Callable[[str, Consent], None]

    @property
    def refusal(self) -> str:
        """Return why the daemon may not write, empty if it may."""
        return unwritten("", error).problem if (error := self.keeper.refusal) else ""

    async def choose(self, names: Sequence[str]) -> Sequence[GuestName]:
        """Return the guests that a person means, who may have changed them a moment ago."""
        await self.look(choice.vmids_of(*self.cycle(), names))
        return choice.chosen(*self.cycle(), names)

    async def keep(self, name: GuestName, wishes: Wishes, consent: Consent | None) -> Offer:
        """Keep what people have done to a guest. A removal is only written if it was seen."""
        if self._deleted(name) is not None:
            return await self.forget(name, consent)
        if consent is None:
            preview = _result(await self.keeper.patch(name, wishes))
            return replace(preview, refusal=preview.refusal or self.refusal)
        self.on_consent(name, consent)
        return _result(await self.keeper.keep(name, wishes, consent.by, consent.seen))

    async def forget(self, name: GuestName, consent: Consent | None) -> Offer:
        """Remove the manifest of a deleted guest. Any other guest is refused."""
        deleted = self._deleted(name)
        if deleted is None:
            return Offer(patch=not_deleted(name))
        return replace(await self._remove(deleted, consent), is_removal=True)

    async def add(self, vmid: VmId, wishes: Wishes, consent: Consent | None) -> Offer:
        """Give an unmanaged guest a manifest."""
        await self.look([vmid])
        return await self.add_as_read(vmid, wishes, consent)

    async def add_as_read(self, vmid: VmId, wishes: Wishes, consent: Consent | None) -> Offer:
        """Give a manifest to a guest that the last cycle has read again."""

        async def make(tree: SourceTree | None) -> Patch:
            guest = NewGuest(name=str(vmid), inputs=self.cycle()[0], vmid=vmid)
            return await self.keeper.work.patch(tree, guest, wishes)

        purpose = Purpose(topic="", kind=Kind.ADD, subject=str(vmid))
        return await self._write(purpose, make, f"add guest {vmid}, created in PVE", consent)

    async def _remove(self, guest: DeletedGuest, consent: Consent | None) -> Offer:
        async def make(tree: SourceTree | None) -> Patch:
            patch = await self.keeper.work.patch(tree, guest, Wishes())
            now = self._deleted(guest.name)
            if now is None or now.obstacle:
                return Patch(guest=guest.name, problem=now.obstacle if now else OUTDATED)
            return patch

        consent = consent if consent and consent.seen else None
        if consent is not None:
            await self.look(())  # Somebody may have begun a restore during the question.
        how = "made a template" if guest.is_template else "deleted"
        purpose = Purpose(topic=guest.service.name, kind=Kind.REMOVE, subject=guest.name)
        return await self._write(purpose, make, f"remove the manifest, {how} in PVE", consent)

    async def _write(
        self,
        purpose: Purpose,
        make: Callable[[SourceTree | None], Awaitable[Patch]],
        subject: str,
        consent: Consent | None,
    ) -> Offer:
        """Write the patch of ``make``. A new service gets its name, and so its topic, only there."""
        name = purpose.subject
        if consent is None:
            try:
                return Offer(patch=await make(None), refusal=self.refusal)
            except WriteError as error:
                return _result(unwritten(name, error))
        found = Patch(guest=name)

        async def editor(tree: SourceTree) -> ManifestEdit | None:
            nonlocal found
            found = as_seen(await make(tree), consent.seen)
            if found.problem or not found.diff:
                return None
            return ManifestEdit(
                file=found.file,
                content=found.content or None,
                author=consent.by,
                subject=f"{found.guest}: {subject}",
                purpose=replace(purpose, topic=purpose.topic or found.guest),
            )

        self.on_consent(name, consent)
        try:
            written = await self.keeper.write(editor, consent.by)
        except WriteError as error:
            return _result(unwritten(name, error))
        return Offer(patch=found.as_written(written))

    def cycle(self) -> tuple[PlanInput, Plan]:
        """Return the input and the plan of the last cycle."""
        last = self.keeper.last()
        if last is None or last.inputs is None or last.plan is None:
            raise CommandError("The daemon has not read the cluster.", "qlop status")
        return last.inputs, last.plan

    def _deleted(self, name: GuestName) -> DeletedGuest | None:
        try:
            return deleted_guest(*self.cycle(), name)
        except CommandError:
            return None


def _result(patch: Patch) -> Offer:
    return Offer(patch=patch, refusal=patch.problem if patch.is_refused else "")
