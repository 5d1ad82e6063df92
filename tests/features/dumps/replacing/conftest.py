"""Give the tests of each file two servers of each engine, and a dump."""

import asyncio
from collections.abc import Iterator

import pytest

from qlop.model.features.dumps import RestoreTest
from tests.features.dumps import servers, site
from tests.features.dumps.replacing.ward import (
    NEWER,
    Ward,
    beside,
    fill,
)
from tests.features.dumps.servers import USER
from tests.features.dumps.site import folder_in
from tests.features.dumps.test_dumps import names


@pytest.fixture(scope="module", params=["postgresql", "mariadb"])
def engine(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture(scope="module")
def scan_mib() -> int:
    """The size of the largest value. From 8 MiB, its statement is too long for MariaDB's default."""
    return 9


@pytest.fixture(scope="module")
def dumped(engine: str, scan_mib: int, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Ward]:
    with site.pair(getattr(servers, engine), tmp_path_factory.mktemp("ward")) as pair:
        source, root = pair.source.server, tmp_path_factory.mktemp("dumps")
        fill(source, 1)
        source.sql(NEWER[engine].format(scan_mib=scan_mib), "ward")
        if source.engine == "mariadb":
            source.sql(
                ";".join(
                    f"ALTER USER {one}@localhost IDENTIFIED BY 'secret'"
                    for one in (USER, servers.ADMIN)
                )
            )
            with (source.folder / "my.cnf").open("a") as settings:
                settings.write("password=secret\n")
        dump = pair.take(root, "ward")
        asyncio.run(folder_in(root).note_test(dump, RestoreTest(at=dump.ended_at, guest="test")))
        yield Ward(pair, root, site.dumps_in(root)[0])


@pytest.fixture
def ward(dumped: Ward) -> Iterator[Ward]:
    live = dumped.live
    fill(live, 2)
    yield dumped
    for name in {*names(live)} & {"ward", "copy", "bills", *beside(live)}:
        dumped.pair.test.using(lambda server, name=name: server.drop(name))
    is_postgresql = live.engine == "postgresql"
    live.sql(f"DROP USER IF EXISTS report{', unrelated' if is_postgresql else '@localhost'}")
