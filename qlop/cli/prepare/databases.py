"""Prepare the dumps of a database server, up to a verified dump and a proof of the offline key."""

import contextlib
import os
import re
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Final

import typer

from qlop.adapters.remote import key_pair
from qlop.adapters.settings.settings import Settings
from qlop.adapters.system import age
from qlop.cli import options
from qlop.cli.client.daemon_poll import DaemonPoll
from qlop.cli.doctor import images
from qlop.cli.new import checks
from qlop.cli.new.draft import Spec
from qlop.cli.new.wishes import Wishes
from qlop.cli.prepare import database_guest
from qlop.cli.prepare.database_guest import BOOT_S, DatabaseGuest, Inspection, Server
from qlop.cli.prepare.own_machine import OwnMachine
from qlop.cli.prepare.site import AGAIN, Site, Step
from qlop.cli.prepare.wishes import DumpWishes, Engine
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery.dumps import dump_tasks, offline_key
from qlop.cli.setup import files
from qlop.features.dumps.run import keys
from qlop.features.dumps.run.failure import NEW_KEY, DumpError
from qlop.manifest.export.text import block_lines, short_text
from qlop.model.cluster.privileges import Feature
from qlop.model.features.dumps import (
    TEST_GUEST_SUFFIX,
    DesiredDump,
    LocalFolder,
    TakeRequest,
    VerifyRequest,
)
from qlop.model.text.json_value import documents_in
from qlop.model.text.line import Span, Tone
from qlop.model.value_class import value_class

_GIB: Final = 1024**3
_OFFLINE_KEY: Final = "qlop-offline.key"
_SYSTEMS: Final = {
    (Engine.MARIADB, (10, 11)): ("debian-12", "mariadb-server"),
    (Engine.MARIADB, (11, 8)): ("debian-13", "mariadb-server"),
    (Engine.MYSQL, (8, 0)): ("ubuntu-24.04", "mysql-server"),
    (Engine.MYSQL, (8, 4)): ("ubuntu-26.04", "mysql-server"),
    (Engine.POSTGRESQL, (15,)): ("debian-12", "postgresql"),
    (Engine.POSTGRESQL, (16,)): ("ubuntu-24.04", "postgresql"),
    (Engine.POSTGRESQL, (17,)): ("debian-13", "postgresql"),
    (Engine.POSTGRESQL, (18,)): ("ubuntu-26.04", "postgresql"),
}
"""The image that has each version of a server, and its package."""


@value_class
class Source:
    """The server that is dumped, and the ``engine`` of its DatabaseDump."""

    server: Server
    engine: Engine

    @property
    def is_plain(self) -> bool:
        """Return whether each server of the MySQL family can test the dumps."""
        is_old = self.server.engine is Engine.MARIADB and self.server.major < (10, 5)
        return is_old or Engine.MYSQL in {self.engine, self.server.engine}

    def is_tested_by(self, other: Server) -> bool:
        """Return whether another server can test the dumps."""
        is_same = (other.engine, other.major) == (self.server.engine, self.server.major)
        return is_same or (self.is_plain and other.serves(self.engine))

    def system(self) -> tuple[str, ...]:
        """Return the image for a test guest, and its packages. Empty if no image has the server."""
        server = self.server
        found: tuple[str, ...] = _SYSTEMS.get((server.engine, server.major), ())
        if not found and self.is_plain:
            return _SYSTEMS[Engine.MARIADB, (11, 8)]
        needs_locales = any(one.partition(".")[0] not in {"C", "POSIX"} for one in server.locales)
        return (*found, "locales-all") if found and needs_locales else found


def source_in(name: str, found: Inspection, engine: Engine | None) -> Source:
    """Return the server of a guest that is dumped.

    Raises:
        CommandError: if there is none, or a person has to choose.
    """
    servers = [one for one in found.servers if engine is None or one.serves(engine)]
    if not servers:
        raise CommandError(
            " ".join([f"No {engine or 'database'} server answers in {name}.", *found.refusals]),
            "Start the server. If it asks root for a password, write that into /root/.my.cnf"
            " there, with mode 0600.",
        )
    if len(servers) > 1:
        choices = " or ".join(f"--engine {one.engine}" for one in servers)
        raise CommandError(f"{name} has two database servers.", f"Choose one: {choices}")
    return Source(server=servers[0], engine=engine or servers[0].engine)


def prepare(site: Site, wishes: DumpWishes) -> int:
    """Take all steps that are missing, and return the exit code."""
    if not re.fullmatch(r"[\w.:/,*-]*", wishes.allow_from, re.ASCII):
        raise typer.BadParameter("--allow-from: write addresses, such as 192.0.2.5,192.0.2.6")
    if len(site.guests) > 1:
        names = ", ".join(one.name for one in site.guests)
        raise CommandError("This service has several guests.", f"Name one of them: {names}")
    return _Preparation(site, wishes).run()


class _Preparation:
    def __init__(self, site: Site, wishes: DumpWishes) -> None:
        self._site, self._wishes, self._want = site, wishes, site.guests[0]
        self._machine = OwnMachine(site)
        self._guest = site.running(self._want.name)
        self._dump = self._existing()
        self._offline_file = (wishes.offline_key or Path.home() / _OFFLINE_KEY).absolute()
        self._steps: list[Step] = []
        self._public_key, self._began_at = "", datetime.now(UTC)

    def _existing(self) -> DesiredDump | None:
        """Return the DatabaseDump of the guest. Options that contradict it are refused."""
        wishes, desired = self._wishes, self._site.desired
        own = (one for one in desired.dumps if one.guest == self._want.name)
        dump = next((one for one in own if wishes.engine in {None, one.engine.value}), None)
        if dump is None:
            if wishes.to is None:
                raise typer.BadParameter("--to is required, for example: --to /mnt/nas/dumps")
            return None
        folder = Path(dump.to.path) if isinstance(dump.to, LocalFolder) else None
        is_moved = wishes.to is not None and wishes.to.absolute() != folder
        if is_moved or wishes.test_on not in {"", desired.guests[dump.test_on].service}:
            raise CommandError(
                f"DatabaseDump {dump.name} exists, with another folder or test guest.",
                f"Leave out --to and --test-on. To change them, edit {dump.origin.file} first.",
            )
        return dump

    def run(self) -> int:
        site, machine, wishes = self._site, self._machine, self._wishes
        creates = self._dump is None and not wishes.test_on
        features = images.FEATURES | {Feature.GUESTS} if creates else frozenset()
        if database_guest.uses_agent(self._guest, wishes):
            features |= {Feature.AGENT, Feature.AGENT_COMMANDS}
        if features:
            site.await_person(lambda: site.token_lacks(features, site.desired))
        guest = DatabaseGuest(site.settings, machine.ssh, wishes, (self._want, self._guest))
        found = guest.inspect()
        engine = Engine(self._dump.engine.value) if self._dump is not None else wishes.engine
        source = source_in(guest.name, found, engine)
        terminal.say(f"{guest.name} has {source.server.title}.")

        recipients = self._plan_keys()
        dump = self._dump or self._declare(source, recipients)
        folder = Path(dump.to.path) if isinstance(dump.to, LocalFolder) else None
        self._check_places(dump, folder)
        desired = site.manifests.checked()
        tester = desired.guests[dump.test_on].service
        if dump.test_on not in site.inputs.desired.guests:
            needs = partial(site.token_lacks, images.FEATURES, desired)
            if needs():
                text = "Wait until root on a node has run the commands that are then shown."
                self._steps.insert(0, Step(text, partial(site.await_person, needs)))
        elif wishes.test_on and self._dump is None:
            self._test_server(self._test_guest(dump), source, may_install=False)
        steps = [
            *self._steps,
            *(machine.folder_steps(folder) if folder is not None else ()),
            Step(
                f"In {guest.name}, as root: add zstd, the user {machine.ssh.user} with qlop's key,"
                " and an account that reads all databases, if they are missing.",
                partial(self._add_account, guest, found, source.server, may_write=False),
            ),
            *machine.service_steps(folder),
            *site.manifest_steps(
                f"Dump {guest.name} each night", ("DatabaseDump", dump.name), ("Service", tester)
            ),
            Step(
                f"In {dump.test_on}, as root: add a database server, the same user, and an account"
                " with all privileges, if they are missing.",
                partial(self._prepare_test_guest, dump, source),
            ),
            Step("Verify a dump, and open it with the offline key.", partial(self._prove, dump)),
        ]
        site.carry_out(steps)
        return options.CONVERGED

    def _plan_keys(self) -> Spec:
        """Add the steps for missing keys, and return the recipients of a new DatabaseDump."""
        machine, dumps = self._machine, self._site.desired.dumps
        ssh_file, test_file = machine.ssh.key_file, machine.dumps.key_file
        try:
            text = ssh_file.read_text("utf-8") if ssh_file.exists() else key_pair.new_private_key()
            self._public_key = key_pair.public_key(text)
        except ValueError:
            raise CommandError(f"{ssh_file} is not a private key without a passphrase.") from None
        self._steps += machine.key_steps("the SSH key for guests", ssh_file, text)
        try:  # A new key would hide that the key of the existing dumps is lost.
            if dumps:
                known = (self._dump,) if self._dump is not None else dumps
                keys.private_key(test_file, *(one.test_recipient for one in known))
        except DumpError as error:
            raise CommandError(str(error), NEW_KEY) from None
        text, test = _key_in(test_file)
        self._steps += machine.key_steps("the key with which qlop tests dumps", test_file, text)
        if self._dump is not None or (dumps and self._wishes.offline_key is None):
            return {"test": test, "offline": (self._dump or dumps[0]).offline_recipient}
        text, offline = _key_in(file := self._offline_file)
        if not file.exists():
            store = partial(files.write, file, text, files.SECRET_MODE)
            self._steps.append(Step(f"Create the offline key: {file}", store))
        return {"test": test, "offline": offline}

    def _declare(self, source: Source, recipients: Spec) -> DesiredDump:
        """Add the DatabaseDump to the manifests, with a new test guest unless one is named."""
        site, want, wishes = self._site, self._want, self._wishes
        assert wishes.to is not None, "checked: a new DatabaseDump has a folder"
        is_taken = any(one.name == want.name for one in site.desired.dumps)
        name = f"{want.name}-{source.engine}" if is_taken else want.name
        tester = wishes.test_on or f"{name}{TEST_GUEST_SUFFIX}"
        has_replicas = len(site.desired.services[want.service].guests) > 1
        spec: Spec = {
            "service": want.service,
            **({"replica": want.index} if has_replicas else {}),
            "engine": source.engine.value,
            "schedule": "02:00",
            "keep": {"daily": 7, "weekly": 4, "monthly": 12},
            "to": {"directory": str(wishes.to.absolute())},
            "testOn": tester,
        }
        text = short_text("DatabaseDump", name, spec)
        text += "".join(f"  {one}\n" for one in block_lines({"recipients": recipients}))
        guests = [] if wishes.test_on else [self._new_test_guest(tester, source)]
        site.manifests.add(f"{name}-dump", text, *guests)
        desired = site.manifests.checked()
        for guest in guests:
            checks.checked(tester, guest, site.manifests.loaded, site.inputs.observed)
        return next(one for one in desired.dumps if one.name == name)

    def _new_test_guest(self, name: str, source: Source) -> str:
        system, server = source.system(), source.server
        if not system:
            plain = " Or use the plain level, which compares less: --engine mysql"
            raise CommandError(
                f"None of qlop's images has {server.title} for a test guest.",
                "Create a guest with this major version (`qlop new`), and name it: --test-on"
                f" SERVICE.{plain if server.engine is Engine.MARIADB else ''}",
            )
        disk = f"{20 + 2 * server.size_bytes // _GIB}GiB"
        spec = self._site.draft(name, Wishes(image=system[0], disk=disk), self._guest)
        comment = f"# After a new VM or address, run: qlop prepare dump {self._want.name}\n"
        return comment + short_text("Service", name, spec)

    def _check_places(self, dump: DesiredDump, folder: Path | None) -> None:
        """Refuse a test guest with real data, and an offline key that others would get."""
        if any(one.guest == dump.test_on for one in self._site.desired.dumps):
            raise CommandError(
                f"{dump.test_on} is dumped itself, so it must not become a test guest.",
                "A test guest has no important databases. Name another one.",
            )
        file = self._offline_file.resolve()
        places = [one.resolve() for one in (self._site.manifests.root, folder) if one is not None]
        places += [one for one in places[0].parents if (one / ".git").exists()][:1]
        if self._dump is None and (inside := [one for one in places if one in file.parents]):
            raise CommandError(
                f"The offline key must not be in {inside[0]}. Nothing was changed.",
                "Name another place: --offline-key FILE",
            )

    def _add_account(
        self, guest: DatabaseGuest, found: Inspection, server: Server, *, may_write: bool
    ) -> None:
        machine = self._machine
        guest.add_login(self._public_key)
        guest.run(*database_guest.account_words(server, machine.ssh.user, may_write=may_write))
        machine.trust(guest.address, found.host_keys)

    def _test_guest(self, dump: DesiredDump) -> DatabaseGuest:
        """Return root in the test guest. One from an image has a guest agent."""
        site, wishes = self._site, self._wishes
        want, observed = site.inputs.desired.guests[dump.test_on], site.running(dump.test_on)
        if getattr(want.source, "is_built", False):
            wishes = replace(wishes, login="")
        return DatabaseGuest(site.settings, self._machine.ssh, wishes, (want, observed))

    def _test_server(
        self, guest: DatabaseGuest, source: Source, *, may_install: bool
    ) -> tuple[Inspection, Server]:
        """Return the server of the test guest. It is installed if the system has the right one."""
        found, system = guest.inspect(boot_s=BOOT_S if may_install else 0), source.system()
        has_one = any(one.serves(source.engine) for one in found.servers)
        if may_install and not has_one and system[:1] == (found.system,):
            terminal.show_note(f"Installing {system[1]} in {guest.name} …")
            guest.run("install_packages", *system[1:])
            found = guest.inspect()
        server = source_in(guest.name, found, source.engine).server
        if not source.is_tested_by(server):
            raise CommandError(
                f"{guest.name} has {server.title}, so it can't test dumps of {source.server.title}.",
                f"Install the same major version in {guest.name}.",
            )
        return found, server

    def _prepare_test_guest(self, dump: DesiredDump, source: Source) -> None:
        self._site.await_guest(dump.test_on)
        guest = self._test_guest(dump)
        self._add_account(
            guest, *self._test_server(guest, source, may_install=True), may_write=True
        )

    def _prove(self, dump: DesiredDump) -> None:
        wishes, file = self._site.wishes, self._offline_file
        is_here = file.exists() and _key_in(file)[1] == dump.offline_recipient
        has_key = is_here or self._wishes.offline_key is not None
        prove(
            options.settings_of(wishes.config, wishes.overrides),
            dump,
            file if has_key else None,
            self._began_at,
        )


def prove(settings: Settings, dump: DesiredDump, key_file: Path | None, since: datetime) -> None:
    """Verify the dump that the daemon has taken meanwhile, or else a new one, and try the key.

    Raises:
        CommandError: if no dump is verified. One that is stored needs its offline key all the same.
    """
    try:
        if not _verifies_recent(dump, settings.socket_file, since):
            dump_tasks.do(TakeRequest(dump=dump.name), settings.socket_file)
    except CommandError as error:
        try:
            _try_offline_key(settings, dump, key_file)
        except CommandError as other:
            dump_tasks.warn(f"The offline key is not proven. {other}")
        raise CommandError(str(error), error.remedy or f"Remove the cause. {AGAIN}") from None
    terminal.say(Span("verified", Tone.GOOD), f": a dump of {dump.name} was restored")
    _try_offline_key(settings, dump, key_file)


def _try_offline_key(settings: Settings, dump: DesiredDump, file: Path | None) -> None:
    if file is None:
        terminal.say(
            "The offline key is not on this machine. To prove it, bring it here and run:"
            f" qlop dumps {dump.name} --try-key FILE"
        )
        return
    offline_key.try_key(settings, dump.name, file)
    terminal.say(
        Span("One step is left. ", Tone.WARN),
        f"Move {file} to a safe place away from this machine. Without this key, the dumps"
        " are lost together with this machine.",
    )


def _verifies_recent(dump: DesiredDump, socket: Path, since: datetime) -> bool:
    """Return whether a dump has begun during this run, and passes a test now.

    An older one would not prove that the daemon can log in today.
    """
    with contextlib.suppress(CommandError):
        for reply in DaemonPoll(socket).replies("dumps", dump.name):
            if not any(server.get("doing") for server in documents_in(reply.document)):
                break
        began_at = str(dump_tasks.dumps_of(dump.name, socket)[0][-1]["began_at"])
        if datetime.fromisoformat(began_at) >= since:
            dump_tasks.do(VerifyRequest(dump=dump.name), socket)
            return True
    return False


def _key_in(file: Path) -> tuple[str, str]:
    """Return the text and the public key of a key file, or of a new key if it is missing."""
    try:
        text = keys.read_key(file)[0] if os.path.lexists(file) else age.new_key()
    except DumpError as error:
        raise CommandError(str(error)) from None
    if not (recipients := age.recipients_of(text)):
        raise CommandError(f"The key file {file} has no key.")
    return text, recipients[0]
