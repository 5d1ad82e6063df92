"""The advice for a certificate of the cluster renews it as PVE itself does."""

from datetime import timedelta

from qlop.adapters.pve.http.certificate import ServerCertificate
from qlop.model.messages.remedy import commands_in
from qlop.upkeep.early_warnings.endpoints import _renewal
from tests.virtual_time import BEGAN


def test_renewal_ends_with_the_reload_of_pveproxy() -> None:
    certificate = ServerCertificate(
        fingerprint="AB:CD",
        names=("pve1",),
        begins_at=BEGAN - timedelta(days=725),
        expires_at=BEGAN + timedelta(days=5),
        issuer="CN=Proxmox Virtual Environment, O=PVE Cluster Manager CA",
    )

    commands = commands_in(_renewal(certificate))

    assert [command.text for command in commands] == [
        "pvecm updatecerts --force",
        "systemctl reload-or-restart pveproxy",
    ]
