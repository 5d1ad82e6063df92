"""The demo shortens the waiting times of alerts, and adds none."""

from qlop.cli.demo import demo_monitoring
from qlop.cli.demo.demo_monitoring import Changes


def test_alert_that_fires_at_once_gets_no_waiting_time():
    (group,) = demo_monitoring._rules(Changes(wait="7s"))["groups"]  # noqa: SLF001 - needs no server
    waits = {rule["alert"]: rule.get("for") for rule in group["rules"] if "alert" in rule}

    assert waits["QlopEmergency"] is None
    assert waits["QlopGuestDown"] == "7s"
    assert waits["QlopBackupMissing"] == "1d"
