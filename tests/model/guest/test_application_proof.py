"""A check that only reports proves no application that it has not seen."""

import pytest

from qlop.model.guest.application_proof import ApplicationProof
from qlop.model.guest.health import HttpCheck, ProtocolCheck, check_label
from qlop.model.guest.http_answers import is_cached, is_file
from qlop.model.guest.protocols import Protocol

PAGE = HttpCheck(port=80, path="/")
MAIL = ProtocolCheck(protocol=Protocol.SMTP, port=25)


@pytest.mark.parametrize(("is_start_page", "proofs"), [(True, []), (False, [PAGE, MAIL])])
def test_mail_server_beside_a_start_page_proves_nothing(is_start_page, proofs):
    proof = ApplicationProof(reporting=(PAGE, MAIL), pages={check_label(PAGE): is_start_page})

    assert proof.proofs == proofs


def test_page_on_a_side_port_proves_nothing_beside_an_unchecked_database():
    admin = HttpCheck(port=8081, path="/")

    assert ApplicationProof(reporting=(PAGE, admin), databases={3306}).proofs == [PAGE]
    assert ApplicationProof(deciding=(admin,), databases={3306}).proofs == [admin]


def test_empty_page_is_no_answer_of_an_application():
    assert is_file({b"server": b"caddy", b"content-length": b"0"})
    assert not is_file({b"server": b"caddy", b"content-length": b"512"})


@pytest.mark.parametrize(
    ("name", "value", "expected"),
    [
        (b"x-cache-status", b"stale", True),
        (b"x-cache", b"tcp_hit from proxy", True),
        (b"age", b"30", True),
        (b"age", b"0", False),
        (b"x-cache-status", b"miss", False),
        (b"cache-control", b"max-age=0, stale-while-revalidate=60", False),
    ],
)
def test_page_from_a_cache_is_no_answer_of_an_application(name, value, expected):
    assert is_cached({name: value}) is expected
