"""Check that no CD has a secret, and that no VM starts with the wrong drive for cloud-init."""

import re
from collections.abc import Iterator

from qlop.model.action.action import StartGuest
from qlop.model.guest.device import is_cloud_init_drive
from qlop.model.guest.source_file import CD_NAME
from qlop.model.messages.finding import Finding
from qlop.model.plan.plan import Plan, PlanInput
from qlop.safety.finding import refused
from qlop.safety.managed_guests import known_config

_SECRET = re.compile(r"-----BEGIN [A-Z ]{0,20}PRIVATE KEY|\$[56y]\$[\w./=$]{0,60}[\w./]{22}")
_PASSWORD = re.compile(r"""passw(?:or)?d\\?["']?:|[sS]ecret:[\w.-]+@""")
"""Only for the files that qlop writes. User data may name a password without having one."""


def check_user_data(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the uploads and the starts that violate these rules."""
    for upload in plan.on_objects:
        files = upload.image.cd_files if upload.image is not None else ()
        if any(
            _SECRET.search(text) or (name != "user-data" and _PASSWORD.search(text))
            for name, text in files
        ):
            yield refused(upload, "secret", "would put a secret on a CD that others can attach")
    for planned in plan.on_guests:
        if not isinstance(planned.action, StartGuest) or planned.after:
            continue
        config = known_config(source.observed.guests.get(planned.action.vmid))
        if config is None or config.mark is None:
            continue
        disks = config.disks.values()
        has_cd = any(":iso/qlop-" in one.volume and one.volume.endswith(CD_NAME) for one in disks)
        if has_cd and any(map(is_cloud_init_drive, disks)):
            yield refused(planned, "premise", "starts a VM with PVE's drive beside qlop's CD")
        elif config.mark.login == "after-user-data" and not has_cd:
            yield refused(planned, "premise", "starts a new VM without its user data")
