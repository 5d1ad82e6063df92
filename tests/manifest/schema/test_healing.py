"""Healing rules are read with their defaults, and errors in them are reported."""

from datetime import time, timedelta

import pytest

from qlop.manifest.load import load
from qlop.model.desired.state import DesiredService
from qlop.model.features.healing import HealingMode, HealingRule, HealingStep, StepKind
from qlop.model.ids import ServiceName
from qlop.model.times.windows import CalendarWindow
from tests.manifest.trees import CONTAINER, VM, cluster, codes, service, tree

WITH_AGENT = f"{VM}agent: true\n"
NIGHT = CalendarWindow(
    name="night", weekdays=frozenset(range(7)), start=time(22), end=time(5), zone="UTC"
)
CLUSTER = cluster("policy: {windows: [{name: night, start: '22:00', end: '05:00'}]}\n")


def web(spec: str) -> DesiredService:
    desired = load(tree(CLUSTER, service(spec))).desired
    assert desired is not None
    return desired.services[ServiceName("web")]


def test_rule_has_its_steps_in_their_order_and_only_observes_by_default() -> None:
    check = "tcp: {port: 80}, interval: 5s, timeout: 2s, failures: 2, startPeriod: 30s"
    heal = "heal: {reset: true, restart: true, restartUnit: nginx, notDuring: [night]}"

    found = web(f"{WITH_AGENT}health: [{{{check}, {heal}}}]\n").healing

    steps = (
        HealingStep(kind=StepKind.RESTART_UNIT, unit="nginx.service"),
        HealingStep(kind=StepKind.RESTART),
        HealingStep(kind=StepKind.RESET),
    )
    wait = timedelta(seconds=30 + 2 * 7)
    assert found == (HealingRule(check="tcp :80", steps=steps, wait=wait, not_during=(NIGHT,)),)


def test_check_without_heal_has_no_rule() -> None:
    text = "health: [{tcp: {port: 80}}, {agent: true, heal: {mode: act, restart: true}}]\n"

    (rule,) = web(f"{WITH_AGENT}{text}").healing

    assert (rule.check, rule.mode, rule.uses_network) == ("agent", HealingMode.ACT, False)


def test_healing_is_not_part_of_the_configuration_of_the_guests() -> None:
    plain = web(f"{WITH_AGENT}health: [{{tcp: {{port: 80}}}}]\n")
    healed = web(f"{WITH_AGENT}health: [{{tcp: {{port: 80}}, heal: {{restart: true}}}}]\n")

    assert plain.fingerprint == healed.fingerprint
    assert plain.checks == healed.checks


@pytest.mark.parametrize(
    ("spec", "code"),
    [
        (f"{VM}health: [{{tcp: {{port: 80}}, heal: {{mode: act}}}}]", "no-step"),
        (f"{VM}health: [{{running: true, heal: {{restart: true}}}}]", "no-effect"),
        (f"{CONTAINER}health: [{{tcp: {{port: 80}}, heal: {{reset: true}}}}]", "wrong-kind"),
        (f"{WITH_AGENT}health: [{{agent: true, heal: {{restartUnit: '-f'}}}}]", "malformed"),
        (f"{WITH_AGENT}health: [{{agent: true, heal: {{restartUnit: 'a b'}}}}]", "malformed"),
        (
            f"{VM}health: [{{tcp: {{port: 80}}, heal: {{restart: true, notDuring: [noon]}}}}]",
            "unknown-window",
        ),
    ],
)
def test_invalid_rule_is_reported(spec: str, code: str) -> None:
    found = codes(load(tree(CLUSTER, service(f"{spec}\n"))))

    assert [name for name, _ in found if name != "no-address"] == [code]
