"""The series that make each alert fire. A function gives the value for each minute.

``$guest`` is a name that no other cluster has. ``$exporter`` marks the series of its exporter.
"""

from collections.abc import Callable, Mapping

Cause = Mapping[str, float | Callable[[int], float]]

GUEST = '{guest="$guest"}'
DISK = '{guest="$guest",mountpoint="/"}'
NODE = '{node="pve1"}'
NAS = '{storage="nas"}'
DUMP = '{dump="lis"}'


def _used(name: str, labels: str, percent: float | Callable[[int], float]) -> Cause:
    return {f"qlop_{name}_used_bytes{labels}": percent, f"qlop_{name}_size_bytes{labels}": 100}


def _state(name: str, state: str) -> Cause:
    return {f'qlop_guest_{name}_state{{guest="$guest",state="{state}"}}': 1}


CAUSES: dict[str, Cause] = {
    "NotRunning": {"qlop_leading": 0},
    "ClusterNotSeen": {"qlop_last_observation_timestamp_seconds": 1},
    "Stalled": {"qlop_stalled": 1},
    "JournalFailing": {"qlop_journal_failing": 1},
    "FuseTripped": {"qlop_fuses_blown": 1},
    "JournalIncomplete": {'qlop_guests_held{reason="journal-incomplete"}': 2},
    "Emergency": {'qlop_orders{kind="break-glass"}': 1},
    "ClocksDiffer": {"qlop_clock_difference_seconds": -90},
    "EndpointDown": {'qlop_api_endpoint_up{endpoint="pve1:8006"}': 0},
    "CommandsUnreachable": {'qlop_listening{at="socket"}': 0},
    "CycleFailed": {'qlop_cycles_total{outcome="failed"}': lambda minute: minute},
    "PartFailed": {'qlop_bugs_total{part="page"}': lambda minute: minute},
    "GitFailing": {"qlop_git_failing": 1},
    "FleetReportsFailing": {"qlop_fleet_reports_failing": 1},
    "StandbyNotReady": {"qlop_standby_not_ready": 1},
    "NeedsYou": {'qlop_problem{code="space",subject="$guest",topic="holds"}': 1},
    "NotificationsFailing": {"qlop_notifications_failing": 1},
    "GuestsNotReady": {f"qlop_guest_ready{GUEST}": 0},
    "AccessWrong": {'qlop_access_paths{result="wrong",service="db"}': 1},
    "SoftwareNotCurrent": {
        'qlop_software_held{guest="$guest",kind="provision"}': 1,
        'qlop_hold_needs_person{reason="run-failed",subject="provision/$guest"}': 1,
    },
    "TemplateHeld": {
        'qlop_template_held{template="base"}': 1,
        'qlop_hold_needs_person{reason="run-failed",subject="template/base"}': 1,
    },
    "DrainBlocked": {'qlop_drain_state{node="pve1",state="blocked"}': 1},
    "ApprovalWaiting": {'qlop_approval_waiting{subject="$guest"}': 1},
    "NoQuorum": {"qlop_cluster_quorum_lost": 1},
    "NodeDown": {f"qlop_node_down{NODE}": 1},
    "GuestDown": {f"qlop_guest_down{GUEST}": 1},
    "MaintenanceTooLong": {f"qlop_guest_maintenance{GUEST}": 1, f"qlop_guest_running{GUEST}": 0},
    "GuestMissing": {'qlop_guest_held{guest="$guest",reason="missing"}': 1},
    "GuestDeleted": {f"qlop_guest_deleted_by_hand{GUEST}": 1},
    "GuestNotHealed": {'qlop_guest_held{guest="$guest",reason="unhealthy"}': 1},
    "GuestUnseen": {f"qlop_guest_unseen{GUEST}": 1},
    "GuestsUnreachable": {
        'qlop_guests_health{condition="healthy"}': 0,
        'qlop_guests_health{condition="unknown"}': 3,
    },
    "NetworkLost": {'qlop_problem{code="network-lost",subject="vmbr0"}': 1},
    "StorageInactive": {f"qlop_storage_inactive{NAS}": 1},
    "GuestCpuHigh": {f"qlop_guest_cpu_ratio{GUEST}": 1},
    "GuestMemoryLow": {
        f"qlop_guest_memory_used_bytes{GUEST}": 99,
        f"qlop_guest_memory_bytes{GUEST}": 100,
        f"qlop_guest_page_faults_per_second{GUEST}": 500,
    },
    "GuestDiskFilling": _used("guest_filesystem", DISK, lambda minute: 61 + minute / 4),
    "GuestDiskLow": _used("guest_filesystem", DISK, 90),
    "GuestDiskFull": _used("guest_filesystem", DISK, 99),
    "GuestDisksUnknown": {f"qlop_guest_agent_up{GUEST}": 0},
    "NodeCpuHigh": {f"qlop_node_cpu_ratio{NODE}": 1},
    "NodeMemoryLow": {
        f"qlop_node_memory_used_bytes{NODE}": 99,
        f"qlop_node_memory_bytes{NODE}": 100,
        'qlop_problem{code="node-memory",subject="pve1"}': 1,
    },
    "NodeDiskLow": {f"qlop_node_root_used_ratio{NODE}": 0.96},
    "StorageFilling": {f"qlop_storage_full_in_seconds{NAS}": 86400},
    "StorageFillingFast": _used("storage", NAS, lambda minute: minute),
    "StorageLow": _used("storage", NAS, 90),
    "StorageFull": _used("storage", NAS, 99),
    "CopyLate": _state("survive", "late"),
    "SurviveBroken": _state("survive", "broken"),
    "SurviveUnknown": _state("survive", "unknown"),
    "SurvivePreparing": _state("survive", "preparing"),
    "BackupLate": _state("backup", "late"),
    "BackupDamaged": _state("backup", "damaged"),
    "BackupKeyMissing": {"qlop_backup_keys_missing": 1},
    "BackupMissing": _state("backup", "missing"),
    "BackupSmall": _state("backup", "small"),
    "BackupUnknown": _state("backup", "unknown"),
    "BackupHeld": _state("backup", "held"),
    "BackupStuck": {'qlop_guest_maintenance{guest="$guest",reason="backup"}': 1},
    "RestoreTestFailed": {f"qlop_guest_restore_test_failed{GUEST}": 1},
    "LoadTestFailed": {"qlop_load_tests_failed": 1},
    "DumpTooOld": {
        f"qlop_dump_verified_timestamp_seconds{DUMP}": 0,
        f"qlop_dump_max_data_loss_seconds{DUMP}": 60,
    },
    "DumpFailed": {f"qlop_dump_failed{DUMP}": 1},
    "DumpSmall": {f"qlop_dump_small{DUMP}": 1},
    "DumpSpaceMissing": {f"qlop_dump_missing_bytes{DUMP}": 1000},
    "GatewayFailing": {f"qlop_gateway_working{GUEST}": 0},
    "VpnPeerNotRemoved": {f"qlop_vpn_unwanted_peers{GUEST}": 1},
    "BalancerHasNoServer": {
        'haproxy_backend_active_servers{$exporter,proxy="web"}': 0,
        "up{$exporter}": 1,
    },
    "RouteHeld": {'qlop_objects{kind="route",state="held"}': 1},
    "ExporterDown": {f"qlop_guest_running{GUEST}": 1, "up{$exporter}": 0},
    "ExportersNotScraped": {"qlop_scrape_targets": 1, f"qlop_guest_info{GUEST}": 1},
}
