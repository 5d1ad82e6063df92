"""``qlop validate`` needs no cluster to warn of firmware that can't work as it is written."""

import json

import pytest

from qlop.cli import main

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Another process reads the manifests.

MANIFESTS = """\
{apiVersion: qlop/v1, kind: Cluster, metadata: {name: lab}, spec: {nodes: [pve1]}}
---
apiVersion: qlop/v1
kind: Service
metadata: {name: win}
spec:
  type: vm
  replicas: 2
  memory: 4GiB
  osType: win11
  bios: ovmf
  source: SOURCE
  efiDisk: {storage: tank, preEnrolledKeys: true}
  tpm: {storage: tank}
"""
ISO = '{iso: "local:iso/win.iso"}'
OLD_TYPE = MANIFESTS.replace("true}", "true, type: 2m}")


@pytest.mark.parametrize(
    ("text", "fields"),
    [
        (MANIFESTS.replace("SOURCE", ISO), []),
        (OLD_TYPE.replace("SOURCE", ISO), ["spec.efiDisk.preEnrolledKeys"]),
    ],
    ids=["defaults", "old-type"],
)
def test_keys_on_an_efi_disk_of_the_old_type_are_a_warning(tmp_path, capsys, text, fields):
    (tmp_path / "all.yaml").write_text(text)

    code = main.outcome(["validate", str(tmp_path), "--json"])

    findings = json.loads(capsys.readouterr().out)["findings"]
    assert code == 0, findings
    assert [one["field"] for one in findings if one["code"] == "no-effect"] == fields
