"""Each step of a new key, rule or action has a check that names it.

These tests search the source for names. They show that a step was taken, not that it is right.
"""

import json
import re
from collections import Counter
from dataclasses import fields
from typing import get_args

import pytest

from qlop.manifest.convert.health_and_updates import _NOT_IN_FINGERPRINT
from qlop.manifest.inherit.vm_or_container import _CONTAINER_ONLY, _VM_ONLY
from qlop.manifest.schema import documents
from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.service import ServiceSpec
from qlop.model.action.action import Action
from qlop.model.desired.state import DesiredGuest, DesiredService
from qlop.model.observed.state import Observed
from qlop.model.plan.questions import Questions
from qlop.model.privileges import GRANTS, STANDARD, Feature
from qlop.pve.calls.action_calls import call_for
from tests.architecture.source_text import QLOP, assert_only, files, text
from tests.architecture.test_contracts import ACTIONS


def unread(kind, source, *variables):
    """Return the fields of a dataclass that ``source`` does not read from these variables."""
    read = re.findall(rf"(?:{'|'.join(variables)})\.(\w+)", source)
    return {one.name for one in fields(kind)} - {*read}


def models(annotation):
    """Yield the parts of manifests that a type contains."""
    if isinstance(annotation, type) and issubclass(annotation, ManifestModel):
        yield annotation
        for field in annotation.model_fields.values():
            yield from models(field.annotation)
    for part in get_args(annotation):
        yield from models(part)


NOT_CONVERTED_BY_NAME = {
    *("NodeHardware.rack", "NodeHardware.position"),  # These parts are converted whole.
    *("RebalancePart.min_gain", "RebalancePart.move_cost"),
    *("LimitsPart.node_migrations", "LimitsPart.storage_clones"),
    "ImpactPolicy.data_loss",
    *("Keep.last", "Keep.hourly", "Keep.daily", "Keep.weekly", "Keep.monthly", "Keep.yearly"),
    *("Window.cron", "Blackout.reason"),  # manifest/schema/maintenance_windows.py converts them.
    "Check.running",  # The check without another key.
    "Acme.accept_terms",  # Only a consent.
}


def test_every_key_of_a_manifest_is_converted():
    source = text(
        *(f"manifest/{part}*.py" for part in ("", "convert/", "inherit/r", "generated/**/")),
        "model/guest/manifest_keys.py",
    )
    words = {*re.findall(r'[."](\w+)', source), "api_version"}
    found = {
        f"{model.__name__}.{name}"
        for model in {part for one in vars(documents).values() for part in models(one)}
        for name, field in model.model_fields.items()
        if words.isdisjoint({name, field.alias})
    }

    assert_only(found, NOT_CONVERTED_BY_NAME, "convert this key in manifest/convert/")


OF_ALL_GUESTS = """
    type source vmidRange power whenMissing cpu memory osType networks allowFrom access dns
    hookScript onBoot startup tags description pool protection placement snapshots loadTest backup
    provision osUpdates shutdown changes windows update health exporters rollback dependsOn
    profiles replicas vmid publish guestName survive ha replication
"""


def test_every_key_of_a_service_is_for_vms_containers_or_both():
    limited = {path[0] for path in (*_VM_ONLY, *_CONTAINER_ONLY) if len(path) == 1}

    assert_only(
        {field.alias for field in ServiceSpec.model_fields.values()} - limited,
        OF_ALL_GUESTS.split(),
        "add it to manifest/inherit/vm_or_container.py, or to OF_ALL_GUESTS in this test",
    )


def test_inner_keys_for_one_type_of_guest_are_refused_for_the_other():
    described = {
        f"{outer.alias}.{field.alias}"
        for outer in ServiceSpec.model_fields.values()
        if outer.alias in OF_ALL_GUESTS.split()
        for model in [*models(outer.annotation)][:1]
        for field in model.model_fields.values()
        if len(re.findall(r"\b(?:VM|Container):", field.description or "")) == 1
    }

    assert_only(
        described - {".".join(path) for path in (*_VM_ONLY, *_CONTAINER_ONLY)},
        {"health.agent"},  # manifest/checks/health_and_updates.py refuses it.
        "add it to manifest/inherit/vm_or_container.py",
    )


IN_FINGERPRINT = """
    type source power when_missing cpu memory balloon swap machine bios efi_disk tpm os_type
    scsi_controller disks rootfs mount_points networks dns cloud_init container agent boot_order
    display serial_ports rng watchdog hotplug tablet kvm hook_script pool protection snapshots files
    shutdown health rollback guest_name acpi args audio cd_drives hugepages keep_hugepages keyboard
    local_time pci_devices spice usb_devices virtiofs
"""


def test_every_key_of_a_service_says_whether_it_makes_a_new_revision():
    assert_only(
        ServiceSpec.model_fields.keys() ^ _NOT_IN_FINGERPRINT,
        IN_FINGERPRINT.split(),
        "if it can't make a guest unhealthy, add it to _NOT_IN_FINGERPRINT in"
        " manifest/convert/health_and_updates.py, otherwise to IN_FINGERPRINT in this test",
    )


NOT_EXPLAINED = """
    source networks_declared create_options snapshots when_missing exporters
    update load_test rollback balancer backup files provision os_updates fingerprint secrets vpn
    waf_modes labels annotations profiles survive
"""


def test_every_field_of_a_guest_or_service_is_explained_or_left_out():
    source = text("render/explain*.py")

    assert_only(
        unread(DesiredGuest, source, "want") | unread(DesiredService, source, "service"),
        NOT_EXPLAINED.split(),
        "show it in render/explain_manifest.py, or add it to NOT_EXPLAINED in this test",
    )


def test_every_question_is_answered():
    found = unread(
        Questions,
        text(
            "observer/**/*.py",
            "pve/reads/*.py",
            "features/images/run/*.py",
            "features/survive/run/*.py",
        ),
        "asked",
        "questions",
    )

    assert_only(found, (), "read its answer in observer/plan_questions/answer.py")


def test_every_field_of_an_observation_is_filled():
    source = text("observer/observer.py", "observer/plan_questions/*.py", "controller/cycle.py")
    found = {one.name for one in fields(Observed)} - {*re.findall(r"(\w+)=", source)}

    assert_only(found, (), "fill it in `added_to` of observer/plan_questions/answer.py")


NOT_AWAITED_BY_PREVIEWS = """
    missing deleted vmid_uses vmids past_of archived site files backup_contents configurations
    migrations node_limits ha_rules balancer replication token_rights mappings awaits_images
    fresh_offers cpus
"""


def test_every_question_says_whether_the_plan_of_a_pull_request_waits_for_it():
    assert_only(
        unread(Questions, text("controller/prediction/preview.py"), "needed"),
        NOT_AWAITED_BY_PREVIEWS.split(),
        "add it to controller/prediction/preview.py, or to NOT_AWAITED_BY_PREVIEWS in this test",
    )


@pytest.mark.slow  # all of the source is searched
def test_every_rule_is_called():
    source = text("**/*.py")
    words = Counter(re.findall(r"\w+", source))
    imports = re.findall(r"from (qlop[\w.]*) import (\([^)]*\)|.*)", source)
    imported = {module for module, _ in imports} | {
        f"{module}.{name}" for module, names in imports for name in re.findall(r"\w+", names)
    }
    rules = files("guests/**/*.py", "features/*/plan/**/*.py", "safety/**/*.py")
    found = {
        path
        for path in rules
        if not path.endswith("__init__.py")
        and f"qlop.{path.removesuffix('.py').replace('/', '.')}" not in imported
    } | {
        f"{name} in {path}"
        for path, rule in rules.items()
        for name in re.findall(r"^def (\w+)", rule, re.MULTILINE)
        if words[name] == 1
    }

    assert_only(
        found, (), "call it in planner/existing_guest.py, planner/planner.py or safety/audit.py"
    )


ONLY_GENERAL_RULES = {
    "RegenerateCloudInit": "it only applies options that were checked before",
    "CreateSnapshot": "it loses nothing",
    "ProtectBackup": "the deletion of a backup has its own rule",
}


def test_every_action_has_a_safety_rule_or_needs_none():
    source = re.sub(r"case \([^:]*\):.*\n +pass\n", "", text("safety/**/*.py"))

    assert_only(
        {kind.__name__ for kind in get_args(Action)} - {*re.findall(r"\w+", source)},
        ONLY_GENERAL_RULES,
        "add a rule to safety/, or add it to ONLY_GENERAL_RULES in this test",
    )


CHECKED_IN_THE_CODE_OF_PVE = {
    "CreateGuest", "RestoreGuest", "BackUpGuest", "DeleteBackup", "ProtectBackup",
}  # fmt: skip
"""The schema names no privilege for these. Stories send them with the token of ``qlop setup``."""


def is_granted(check):
    """Return whether the grants of qlop pass a check from the schema of PVE's API."""
    match check:
        case ["and" | "or" as word, *parts]:
            return (all if word == "and" else any)(map(is_granted, parts))
        case ["perm", path, needed, *options]:
            granted = {
                privilege
                for grant in GRANTS
                if grant.path == "/" or grant.path.split("/")[1] == path.split("/")[1]
                for privilege in grant.privileges
            }
            return (any if "any" in options else all)(one in granted for one in needed)
    return False


def test_every_action_has_its_privileges():
    routes = json.loads((QLOP.parent / "pvesim/src/pvesim/schema.json").read_text())["routes"]
    calls = {type(action).__name__: call_for(action) for action in ACTIONS}
    found = {
        name
        for name, call in calls.items()
        if not is_granted(routes[f"{call.method.value} {call.route}"].get("check"))
    }

    assert_only(found, CHECKED_IN_THE_CODE_OF_PVE, "add its privilege to model/privileges.py")


def test_every_group_of_privileges_is_asked_for():
    asked = re.findall(r"Feature\.(\w+)", text("planner/required_privileges.py"))

    assert_only(
        {feature.name for feature in {*Feature} - STANDARD} - {*asked},
        {"FENCING", "RANDOM_NUMBERS"},  # People add these by hand.
        "say in planner/required_privileges.py which manifests need it",
    )
