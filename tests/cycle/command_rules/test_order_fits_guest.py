"""A restart or a backup that can't be carried out is refused when a person orders it."""

from dataclasses import replace

import pytest

from qlop.cycle.command_rules import order_check
from qlop.model.messages.command_error import CommandError
from qlop.model.orders.orders import BackUp, Restart, Scope, ScopeKind
from tests import builders as b
from tests.cycle.command_rules.sites import WEB, head, site, suspension

RESTART = Restart(**head(), service=b.WEB, index=1, vmid=b.WEB_VMID)
BACKUP = BackUp(**head(), service=b.WEB, index=1, vmid=b.WEB_VMID, storage=b.NAS)


def refusal(inputs, order):
    try:
        order_check.check(inputs, None, [order])
    except CommandError as error:
        return error
    return None


def with_backups_on_nas(**observed):
    storages = {}
    for store in b.storages():
        content = frozenset({"backup"}) if store.storage == b.NAS else store.content
        storages[store.storage, store.node] = replace(store, content=content)
    return site(b.guest(), storages=storages, **observed)


def test_only_a_suspension_of_its_own_guest_refuses_a_restart():
    other = replace(suspension(), scope=Scope(kind=ScopeKind.GUEST, name="db"))

    error = refusal(site(b.guest(), orders=[suspension()]), RESTART)

    assert str(error).startswith("web can't be restarted now.")
    assert "siti" in str(error)
    assert refusal(site(b.guest(), orders=[other]), RESTART) is None


def test_restart_must_name_the_pending_values_that_it_applies():
    config = b.config(b.mark(), options={"cores": "4"}, pending=["cores"])
    inputs = site(b.guest(config=config))

    error = refusal(inputs, RESTART)

    assert str(error) == "Any start of web applies pending values of PVE: cpu.cores."
    assert 'set `pending` in the order to ["cpu.cores"]' in error.remedy
    assert refusal(inputs, replace(RESTART, pending=("cpu.cores",))) is None


def test_order_is_accepted_while_its_guest_is_not_seen():
    assert refusal(None, RESTART) is None
    assert refusal(site(orders=[suspension()]), RESTART) is None


def test_backup_to_a_storage_without_backups_names_the_usable_ones():
    error = refusal(with_backups_on_nas(), replace(BACKUP, storage=b.LOCAL))

    assert str(error) == "Storage local-lvm does not take backups on pve1 now."
    assert error.remedy == "choose one with --storage: nas"
    assert refusal(with_backups_on_nas(), BACKUP) is None


def test_storage_is_not_refused_after_an_incomplete_read():
    assert refusal(with_backups_on_nas(complete=False), replace(BACKUP, storage=b.LOCAL)) is None


def test_backup_needs_a_storage_if_the_manifest_has_none():
    with pytest.raises(CommandError, match="web has no storage for backups") as raised:
        order_check.check_storage(site(b.guest()), WEB, b.PVE1, None)

    assert raised.value.remedy == "choose one with --storage: none takes backups"
