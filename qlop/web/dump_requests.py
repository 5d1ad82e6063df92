"""Convert requests for dumps and restores to JSON, and back."""

from datetime import datetime

from qlop.model.dump_status import DumpRequest, RestoreRequest, TakeRequest, VerifyRequest
from qlop.model.ids import GuestName
from qlop.text.json_value import Document, json_value


def document(request: DumpRequest) -> Document:
    """Return the request for JSON."""
    match request:
        case TakeRequest(dump=dump):
            return {"take": dump}
        case VerifyRequest(dump=dump):
            return {"verify": dump}
        case RestoreRequest():
            return {"restore": json_value(request)}


def parse(sent: object) -> DumpRequest:
    """Return the request that ``document`` wrote.

    Raises:
        ValueError: if it is not valid.
    """
    match sent:
        case {"take": str() as dump}:
            return TakeRequest(dump=dump)
        case {"verify": str() as dump}:
            return VerifyRequest(dump=dump)
        case {
            "restore": {
                "dump": str() as dump,
                "began_at": str() as began_at,
                "into": str() as into,
                "databases": list() as databases,
                "replace": bool() as replace,
                "accounts": bool() as accounts,
            }
        } if all(isinstance(pair, list) for pair in databases):
            return RestoreRequest(
                dump=dump,
                began_at=datetime.fromisoformat(began_at),
                into=GuestName(into),
                databases=tuple((str(old), str(new)) for old, new in databases),
                replace=replace,
                accounts=accounts,
            )
        case _:
            raise ValueError("expected `take`, `verify` or `restore`")
