"""Options that only root@pam may set are left to root@pam."""

from dataclasses import replace
from pathlib import Path

import pytest

from pvesim.cluster_spec import VolumeSpec
from tests.e2e.served import serve_site, service, spec

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # real HTTPS
    pytest.mark.timeout(60),
]


def test_hook_script_does_not_prevent_other_changes(tmp_path: Path) -> None:
    volumes = (*spec().volumes, VolumeSpec(volid="local:snippets/hook.pl"))
    with serve_site(tmp_path, replace(spec(), volumes=volumes), speed=10) as site:
        site.declare(
            service("web", power="running", hookScript="local:snippets/hook.pl", memory="768MiB")
        )

        held = site.qlop("apply")
        site.do("guest 10000 set hookscript=local:snippets/hook.pl")
        applied = site.qlop("apply")

        assert held.returncode == 3, held.stdout
        assert "qm set 10000 --hookscript local:snippets/hook.pl" in held.stdout
        assert "qlop starts the guest only after root has made this change." in held.stdout
        assert applied.returncode == 0, applied.stdout
        assert "'hookscript'" not in str([change.params for change in site.cluster.changes])
