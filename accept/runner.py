"""Run the checks one after the other, and keep the log of each one that fails."""

import contextlib
import json
import shutil
import time
import traceback
from dataclasses import dataclass
from pathlib import Path
from typing import IO
from urllib.parse import quote

from accept import inventory, survey
from accept.catalog import FAILED, PASSED, Trial
from accept.errors import CheckError, RefusedError
from accept.ground import Ground
from accept.installation import Installation
from accept.progress import say
from accept.site import Site


@dataclass
class Runner:
    """Runs checks. ``folder`` gets the logs."""

    ground: Ground
    folder: Path
    lock: IO[str]
    _site: Site | None = None

    def run(self, trials: list[Trial]) -> None:
        """Run the checks that are due, and set their results."""
        due, shared = [one for one in trials if one.due], None
        try:
            for number, trial in enumerate(due, 1):
                if self._site and shared != (trial.check.site, trial.storage, trial.due):
                    self._close()
                    self.ground.cleanup.remove(spare=[self.ground.witness.vmid])
                shared = (trial.check.site, trial.storage, trial.due)
                say(f"[{number}/{len(due)}] {trial.check.name} on {trial.storage}")
                if not self._passes(trial, number):
                    shared = None
        finally:
            self._close()

    def _close(self) -> None:
        if self._site:
            self._site.qlop.kill()
            shutil.rmtree(self._site.qlop.folder)
        self._site = None

    def _passes(self, trial: Trial, number: int) -> bool:
        ground, options, began = self.ground, self.ground.cluster.options, time.monotonic()
        if "disturb" in trial.check.needs:
            survey.require_no_other_guests(ground.api, options, ground.record.run)
        if self._site is None:
            qlop = Installation(options, self.folder / "qlop", ground.api.secret, self.lock)
            self._site = Site(ground, qlop, trial.storage, lambda text: say(f"      {text}"))
        site = self._site
        site.kinds = trial.due
        try:
            trial.check.run(site)
            site.qlop.require_alive()
        except RefusedError:
            raise
        except Exception as error:  # noqa: BLE001 - an unexpected answer fails only this check
            trial.results |= dict.fromkeys(site.kinds, (FAILED, f"expected: {site.last_step}"))
            trial.seconds = round(time.monotonic() - began)
            say(f"      FAILED: {error}")
            log = self.folder / f"{number:02}-{trial.check.name}.log"
            log.write_text(_evidence(site).replace(ground.api.secret, "SECRET"))
            return False
        trial.results |= dict.fromkeys(site.kinds, (PASSED, ""))
        trial.seconds = round(time.monotonic() - began)
        say(f"      passed in {trial.seconds} s")
        return True


def _evidence(site: Site) -> str:
    """Return the error, what PVE and qlop say now, and all logs."""
    parts = {"error": traceback.format_exc()}
    for command in ("status", "history"):
        with contextlib.suppress(CheckError):
            site.qlop.ask(command)
    for node in site.cluster.nodes:
        with contextlib.suppress(CheckError):
            path = f"/nodes/{node}/tasks"
            for task in site.api.rows(path, errors=1, since=int(site.began)):
                if task.get("id") in set(map(str, site.options.vmids)):
                    rows = site.api.rows(f"{path}/{quote(task['upid'], safe='')}/log", limit=200)
                    parts[task["upid"]] = "\n".join(row["t"] for row in rows)
    with contextlib.suppress(CheckError):
        for guest in inventory.guests(site.api, site.options.vmids):
            if guest.belongs_to(site.run):
                parts[guest.path] = json.dumps(guest.config, sort_keys=True)
    files = [*site.qlop.folder.glob("*.log"), *site.qlop.folder.glob("manifests/*.yaml")]
    parts |= {path.name: path.read_text(errors="replace") for path in files}
    return "".join(f"===== {title}\n{text}\n" for title, text in parts.items())
