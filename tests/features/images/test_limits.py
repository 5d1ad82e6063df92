"""A slow, huge or unwanted download ends, and delays no other file."""

import asyncio
import gzip
import hashlib
from datetime import timedelta

import pytest

from pvesim.accidents import mirror_commands
from pvesim.cluster_spec import Timing
from pvesim.core.mirror import Mirror, MirrorFile
from qlop.features.images.run import transfers, unpack
from qlop.features.images.run.progress import Meter
from qlop.model.history.records import Finished
from qlop.ports import PortError
from tests import virtual_time
from tests.faults.daemon_run import DaemonRun
from tests.features.images.site import (
    CLUSTER,
    DOWNLOADED,
    FOLDER,
    UNPACKED,
    Site,
    download,
    manifests,
)
from tests.features.images.test_same_source import TEXT, with_text
from tests.simulated import mirrors
from tests.virtual_time import now_s

SLOW = b"slow" * 1000


@pytest.fixture
def slow_site(monkeypatch):
    """Return a site whose image arrives with one byte in five seconds."""
    read = mirrors.SimDownload.read

    async def trickle(self):
        return await (asyncio.sleep(5, b"x") if self.size == len(SLOW) else read(self))

    monkeypatch.setattr(mirrors.SimDownload, "read", trickle)
    site = Site(download("slow.img.gz"))
    site.cluster.mirror.files[f"{FOLDER}/slow.img.gz"] = MirrorFile(content=SLOW)
    return site


def errors(site):
    return [
        one.message for one in site.journal.records() if isinstance(one, Finished) and one.error
    ]


def test_slow_download_ends_and_another_guest_does_not_wait(slow_site):
    slow_site.manifests += manifests(UNPACKED).removeprefix(CLUSTER).replace("web", "www")

    virtual_time.run(slow_site.run(125))

    assert len(slow_site.tasks("qmcreate")) == 1
    assert "too slow" in slow_site.held.message
    assert "mirror" in slow_site.held.remedy


def run_with_edit(site, source):
    """Run one daemon, and give the guest another source after ten seconds."""
    daemon = DaemonRun(
        api=site.api, prober=site.prober, journal=site.journal, manifests=site.manifests
    )

    def is_over(_):
        daemon.manifests = manifests(source) if now_s() > 10 else daemon.manifests
        return now_s() > 70

    virtual_time.run(daemon.run_until(is_over))


def test_corrected_url_ends_the_download_of_qlop(slow_site):
    run_with_edit(slow_site, UNPACKED)

    (error,) = errors(slow_site)
    assert "no manifest names it" in error
    assert len(slow_site.tasks("qmcreate")) == 1


def test_removed_url_ends_the_download_of_the_node():
    site = Site(DOWNLOADED, timing=Timing(copy_s_per_gib=3000))

    run_with_edit(site, "empty: true")

    assert [task.exit for task in site.transfers] == ["received interrupt"]
    assert "no manifest names it" in errors(site)[0]


@pytest.mark.parametrize(("seconds_per_gib", "is_stopped"), [(300, False), (3000, True)])
def test_download_of_the_node_ends_only_without_progress(monkeypatch, seconds_per_gib, is_stopped):
    monkeypatch.setattr(transfers, "_LINE_TIME_MAX", timedelta(seconds=20))
    site = Site(DOWNLOADED, timing=Timing(copy_s_per_gib=seconds_per_gib))

    virtual_time.run(site.run(45))

    assert (site.transfers[0].exit is not None) is is_stopped
    assert ("too slow" in site.held.message) is is_stopped


@pytest.mark.parametrize(
    ("largest", "free", "error"), [(2**20, 2**40, "larger than"), (2**40, 2**20, "no space left")]
)
def test_huge_content_is_not_unpacked_to_its_end(monkeypatch, largest, free, error):
    monkeypatch.setattr(unpack, "BYTES_MAX", largest)
    content, mirror, meter = gzip.compress(bytes(2**20)) * 500, Mirror(), Meter()
    mirror.files[FOLDER] = MirrorFile(content=content)
    checksum = f"sha256:{hashlib.sha256(content).hexdigest()}"
    unpacked = mirrors.unpacker(mirrors.SimMirrors(mirror)).unpacked(
        FOLDER, checksum, "gz", meter, free
    )

    with pytest.raises(PortError, match=error):
        virtual_time.run(unpacked.__aenter__())

    assert meter.done < 20 * 2**20


def test_wrong_checksum_is_reported_without_progress_lines():
    site = Site(DOWNLOADED)
    mirror_commands.command(site.cluster, ["a.qcow2", "corrupt"])

    virtual_time.run(site.run(10))

    assert "checksum mismatch" in site.held.message
    assert "........" not in site.held.message


def test_cd_stays_while_a_slow_write_inserts_it():
    site = Site(DOWNLOADED)
    site.manifests = with_text(TEXT)

    class SlowInsert:
        def __getattr__(self, name):
            return getattr(site.api, name)

        async def call(self, call):
            if "cidata.iso,media" in str(call.params):
                await asyncio.sleep(40)
            return await site.api.call(call)

    virtual_time.run(site.run(70, api=SlowInsert()))

    assert errors(site) == []
    assert len(site.tasks("imgcopy")) == 1
    assert site.tasks("qmstart")
