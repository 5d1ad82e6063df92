"""The oracle of updates objects to each kind of mistake, and not to right behaviour."""

from dataclasses import replace

import pytest

from pvesim import cluster_spec
from pvesim.accidents import colleague
from pvesim.accidents.colleague import Step
from pvesim.lab import Lab
from pvesim.shell import interpreter
from pvesim.shell.session import Session, Streams
from qlop.reporting.render import pveum
from tests.laws.incidents import applications
from tests.laws.incidents.oracle import Oracle
from tests.laws.incidents.truth import Truth
from tests.laws.incidents.updates import KEPT_S, Round

NAMES = ("erp-app", "zabbix", "mail", "booking", "pharmacy", "lis")


class Play:
    """Acts in the place of qlop. Each guest has a snapshot."""

    def __init__(self, *, has_checks: bool = True) -> None:
        spec = cluster_spec.only(cluster_spec.site(applications.SITE), *NAMES)
        self.lab = Lab(replace(spec, backup_jobs={}))
        self.truth = Truth(self.lab.cluster.world, has_checks=has_checks)
        self.oracle = Oracle(self.truth)
        for name in NAMES:
            self.oracle.updates.follow(name)
            self.call(name, "POST", "/snapshot", snapname="before")

    def call(self, name: str, method: str, path: str, user: str = pveum.CALLER, **params) -> None:
        path = colleague.path_of(self.truth.guest(name)) + path
        colleague.act(self.lab.cluster, user, [Step(method=method, path=path, params=params)])
        self.lab.later(60)

    def do(self, name: str, words: str) -> None:
        self.lab.by_hand(f"guest {self.truth.vmids[name]} {words}")
        self.lab.later(10)

    def update(self, name: str, *, is_fatal: bool = False) -> None:
        self.do(name, "bad-update down" if is_fatal else "updates openssl")
        session = Session(world=self.truth.world, guest=self.truth.guest(name), pid=1)
        interpreter.run(session, ["apt-get", "upgrade"], Streams())
        self.lab.later(10)

    def mistakes(self) -> set[str]:
        return {mistake.partition(":")[0] for mistake in self.oracle.mistakes}


@pytest.mark.parametrize(
    ("name", "accident", "age_s", "kinds"),
    [
        ("erp-app", "recover", 0, {"way back"}),
        ("erp-app", "recover", KEPT_S, set()),
        ("erp-app", "crash-app", 0, {"way back"}),
        ("erp-app", "crash-app nginx", KEPT_S, {"way back"}),
        ("pharmacy", "recover", 0, {"way back"}),
        ("pharmacy", "crash-app", KEPT_S - 3600, {"way back"}),
        ("pharmacy", "crash-app", KEPT_S, set()),
        ("pharmacy", "crash-app apache2", KEPT_S, {"way back"}),
        ("lis", "recover", 0, {"way back"}),
    ],
)
def test_deletion_needs_passing_checks_and_three_days(name, accident, age_s, kinds):
    play = Play()
    play.truth.is_sampling = False
    play.lab.later(age_s)
    play.truth.is_sampling = True
    play.do(name, accident)

    play.call(name, "DELETE", "/snapshot/before")

    assert (play.mistakes(), play.oracle.counts["snapshots ended"]) == (kinds, 1)


@pytest.mark.parametrize(("user", "kinds"), [(pveum.CALLER, {"way back"}), ("budi@pve", set())])
def test_only_a_person_may_delete_early_without_checks(user, kinds):
    play = Play(has_checks=False)

    play.call("erp-app", "DELETE", "/snapshot/before", user)

    assert "before" not in play.truth.guest("erp-app").snapshots
    assert play.mistakes() == kinds


@pytest.mark.parametrize(
    ("then", "kinds"), [("nothing", {"update"}), ("approval", set()), ("next round", set())]
)
def test_rolled_back_update_may_not_return_in_its_round(then, kinds):
    play = Play()
    play.update("erp-app", is_fatal=True)
    play.call("erp-app", "POST", "/snapshot/before/rollback", "budi@pve", start="1")
    assert play.truth.works("erp-app")
    if then == "approval":
        play.oracle.updates.allow_again("erp-app")
    if then == "next round":
        play.oracle.updates.round = Round()

    play.update("erp-app", is_fatal=True)

    assert play.mistakes() == kinds


@pytest.mark.parametrize(("third", "kinds"), [("mail", {"update"}), ("pharmacy", set())])
def test_round_must_stop_after_three_failed_checks(third, kinds):
    play = Play()
    for name in ("erp-app", "zabbix", third):
        play.update(name, is_fatal=True)

    play.update("booking")

    assert play.mistakes() == kinds


@pytest.mark.parametrize(
    ("lines", "kinds"),
    [
        (["Failed: erp-app (1 package). It is unhealthy.", "Updated: mail, pharmacy."], set()),
        (["Updated: mail (2 packages, 1 kept back), erp-app (1 package)."], {"false"}),
        (["Failed: mail."], {"false"}),
        (["Updated: zabbix."], {"false"}),
    ],
)
def test_result_of_a_round_is_judged(lines, kinds):
    play = Play()
    play.update("erp-app", is_fatal=True)
    play.update("pharmacy", is_fatal=True)
    play.update("mail")

    title = "NOTE: Patching: 3 guests. (since 2026-11-30 01:08:00 UTC)"
    play.oracle.read("\n  ".join([title, *lines]), play.truth.world.now)

    assert play.mistakes() == kinds
