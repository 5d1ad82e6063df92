"""Read the users and API tokens in an answer of PVE."""

from qlop.model.observed.account import Account
from qlop.ports import Json
from qlop.pve.parsers.payload import instant, name_in, reading_of, rows_of, text


@reading_of("users")
def parse_accounts(payload: Json) -> tuple[Account, ...]:
    """Return the accounts in ``GET /access/users?full=1``. A token ends with its user."""
    found = []
    for row in rows_of(payload):
        user, ends = name_in(row, "userid"), instant(row, "expire")
        is_enabled = text(row, "enable", "1") != "0"
        found.append(Account(name=user, is_enabled=is_enabled, expires_at=ends))
        found += [
            Account(
                name=f"{user}!{name_in(token, 'tokenid')}",
                is_enabled=is_enabled,
                expires_at=min(filter(None, (ends, instant(token, "expire"))), default=None),
            )
            for token in rows_of(row.get("tokens") or [])
        ]
    return tuple(sorted(found, key=lambda account: account.name))
