"""The script of accounts gives the same statements, whichever version of MariaDB wrote it."""

import pytest

from qlop.features.dumps.run.mariadb.mariadb_scripts import accounts


@pytest.mark.parametrize("quote", ["`", "'"])
def test_proxy_grant_of_the_installer_is_left_out(quote: str) -> None:
    proxy = "GRANT PROXY ON ``@`%` TO `root`@`db` WITH GRANT OPTION;".replace("`", quote)
    grant = "GRANT SELECT ON `lis`.* TO `app`@`%`;"

    assert accounts(f"{proxy}\n{grant}", "", "`qlop`@`localhost`") == [grant]
