"""PVE takes each kind of source only from its own folder."""

import pytest

from tests.manifest import trees

VM = "type: vm\ndisks: [{slot: scsi0, storage: local-lvm, size: 8GiB}]\n"
CONTAINER = "type: container\nrootfs: {storage: local-lvm, size: 8GiB}\n"


@pytest.mark.parametrize(
    "file", ["iso/a.iso", "import/a.qcow2", "vztmpl/a.tar.zst", "snippets/a", "backup/a.tar"]
)
@pytest.mark.parametrize(
    ("key", "folder"), [("iso", "iso/"), ("image", "import/"), ("archive", "vztmpl/")]
)
def test_file_in_another_folder_is_refused(key, folder, file):
    spec = CONTAINER if key == "archive" else VM
    found = trees.loaded(trees.service(f"{spec}memory: 1GiB\nsource: {{{key}: 'local:{file}'}}\n"))

    hints = [folder in one.hint for one in found.findings if trees.is_error(one)]

    assert hints == ([] if file.startswith(folder) else [True])
