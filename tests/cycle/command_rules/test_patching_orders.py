"""A check or an update is ordered only for guests that can get it. The others have a reason."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.cycle.command_rules import patching, update_forms
from qlop.features.software.plan import left_out
from qlop.features.software.plan.run_steps import run_guest
from qlop.model.desired.state import DesiredNic
from qlop.model.features.software import KnownSystem, OsUpdates
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.guest_run import NO_LOGIN, GuestSystem
from qlop.model.messages.command_error import CommandError
from qlop.model.observed.account import TokenRights
from qlop.model.orders.orders import CheckUpdates, InstallUpdates
from qlop.model.reading import Known, Unknown
from qlop.rules.builder.plan_builder import PlanBuilder
from tests import builders as b
from tests.cycle.command_rules.sites import WEB, head, site, suspension
from tests.cycle.command_rules.test_guest_forms import view_of


def vm(*disks, **options):
    return b.guest(config=b.config(b.mark(), options={"agent": "1"} | options, disks=disks))


def container(ip):
    have = b.config(b.container_mark(), nics=[b.container_nic(ip=ip)])
    want = replace(WEB, kind=CT, nics=(DesiredNic(slot="net0", mac=None, properties={"ip": ip}),))
    return site(b.guest(kind=CT, config=have), want=want)


def declaring(**fields):
    services = {b.WEB: replace(SITE.desired.services[b.WEB], **fields)}
    return replace(SITE, desired=replace(SITE.desired, services=services))


def preview(source, systems=None, *, installs=True, has_ssh=False):
    wanted = source.desired.guests.values()
    return patching.preview(
        source, systems or {}, wanted, installs=installs, may_reboot=True, has_ssh=has_ssh
    )


CT = GuestKind.CONTAINER
VM = vm(b.disk(volume="local-lvm:vm-10000-disk-0"))
SITE, STOPPED = site(VM), site(replace(VM, power=Power.STOPPED))
ABOUT = {"service": b.WEB, "index": 1, "name": "web", "vmid": b.WEB_VMID}
UPDATE = InstallUpdates(**head(), **ABOUT, may_reboot=True)
READER = TokenRights(by_path={"/": frozenset({"VM.Audit"})}, version=(9, 1))
GRANTED = replace(READER, by_path={"/": frozenset({"VM.GuestAgent.Unrestricted"})})
CAREFUL = declaring(os_updates=OsUpdates(windows=(), takes_snapshot=False, may_reboot=False))
ONLY_CHECKED = {
    "already ordered": site(VM, orders=[UPDATE]),
    "No snapshot is possible: scsi0": site(vm(b.disk(volume="/dev/sdb"))),
    "snapshots of three days": site(vm(b.disk(volume="local-lvm:vm-10000-disk-0", size_gib=2e4))),
}
NEVER = {
    "turned off": declaring(refuses_updates=True),
    "does not manage it": site(),
    "not running": STOPPED,
    "It runs Windows": site(vm(ostype="win11")),
    "Windows": site(
        replace(VM, power=Power.STOPPED), want=replace(WEB, options={"ostype": "win11"})
    ),
    "no guest agent": site(b.guest()),
    "no fixed address": container("dhcp"),
    "no login for SSH": container("192.0.2.5/24"),
    "may not run commands": site(VM, own_rights=READER),
    "siti": site(VM, orders=[suspension()]),
}


@pytest.mark.parametrize("reason", NEVER | ONLY_CHECKED)
def test_guest_is_left_out_with_reason_and_remedy(reason):
    source = (NEVER | ONLY_CHECKED)[reason]
    shown = preview(source)
    (cause,) = shown.left_out
    assert (shown.guests, cause.names) == ((), ("web",))
    assert reason in cause.reason
    assert cause.remedy
    assert bool(preview(source, installs=False).guests) == (reason in ONLY_CHECKED)


def test_system_without_apt_is_left_out():
    known = KnownSystem(hardware_id=b.mark().hardware_id, name="Windows 11", release="Windows 11")
    assert preview(SITE, {VM.vmid: known}).left_out[0].reason == "Windows 11 has no apt."


def test_guest_is_chosen_once_it_can_be_reached():
    assert preview(container("192.0.2.5/24"), has_ssh=True).guests
    assert preview(site(VM, own_rights=GRANTED)).guests
    assert preview(site(VM, own_rights=READER, token_rights=GRANTED)).guests
    assert preview(site(replace(VM, snapshots=Unknown("not read yet")))).guests


def test_manifest_can_forbid_reboot_and_snapshot():
    _, *lists = preview(CAREFUL).effects()
    assert lists == ["Not rebooted: web.", "No snapshot, as the manifest says: web."]
    with pytest.raises(CommandError, match="allows no reboot"):
        patching.check(PlanBuilder(CAREFUL), WEB, UPDATE)


def test_daemon_refuses_stopped_guest_but_not_missing_privilege():
    patching.check(PlanBuilder(site(VM, own_rights=READER)), WEB, UPDATE)
    with pytest.raises(CommandError, match=r"web can't be updated\. It is not running"):
        patching.check(PlanBuilder(STOPPED), WEB, UPDATE)


def test_check_without_name_asks_managed_guests():
    view, form = view_of(SITE), {"step": "check"}
    shown = update_forms.preview(view, form, has_ssh=False)
    assert update_forms.dialog(view, shown).groups[0].items[0].text == "qlop asks apt in web."
    expected = CheckUpdates(**head(timedelta(minutes=61)), **ABOUT)
    assert update_forms.orders(shown, form, head) == (expected,)


def test_update_is_ordered_only_as_its_dialog_showed_it():
    view, form = view_of(SITE), {"step": "update", "name": "web", "reboot": "yes"}
    shown = update_forms.preview(view, form, has_ssh=False)
    form["seen"] = update_forms.dialog(view, shown).seen
    expected = replace(UPDATE, until=b.NOW + timedelta(minutes=80))
    assert update_forms.orders(shown, form, head) == (expected,)
    with pytest.raises(CommandError, match="not the one that was shown"):
        update_forms.orders(preview(CAREFUL), form, head)


def test_dialog_without_guests_refuses():
    dialog = update_forms.dialog(view_of(STOPPED), preview(STOPPED))
    assert dialog.refusal.text == "No guest can be updated."
    assert dialog.groups[0].items[0].text == "web: It is not running."
    with pytest.raises(CommandError, match="No guest can be updated"):
        update_forms.orders(preview(STOPPED), {}, head)


def test_round_says_why_it_does_not_include_a_guest():
    in_round = declaring(os_updates=OsUpdates(windows=(), is_in_round=True))
    sources = (SITE, CAREFUL, replace(in_round, observed=STOPPED.observed))
    assert [left_out.of_other(PlanBuilder(source), WEB).reason for source in sources] == [
        "Its updates are turned off.",
        "It has its own window for updates.",
        "It is not running.",
    ]


@pytest.mark.parametrize(
    ("runs", "system", "rights", "reason"),
    [
        (Known({}), Known(GuestSystem(name="Debian", has_apt=True)), None, None),
        (Known({}), Known(GuestSystem(name="Fedora", has_apt=False)), None, "Fedora has no apt."),
        (Known({}), Unknown("timeout"), None, "Its system is unknown: timeout."),
        (Known({}), Unknown("timeout"), READER, "The API token may not run commands in VMs."),
        (Unknown("timeout"), Unknown("timeout"), None, "qlop can't reach it: timeout."),
        (Unknown(NO_LOGIN), Unknown(NO_LOGIN), None, "qlop has no login for SSH (guest_ssh)."),
    ],
)
def test_round_includes_only_guest_that_answers_and_has_apt(runs, system, rights, reason):
    reads = {"guest_runs": {VM.vmid: runs}, "guest_systems": {VM.vmid: system}}
    builder = PlanBuilder(site(VM, own_rights=rights, **reads))
    row = left_out.by_reads(builder, run_guest(builder, WEB, VM))
    assert (row and row.reason) == reason
