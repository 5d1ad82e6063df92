# What differs from the last release for a program that follows its manual.
#
# Such a program keeps working, unless users gain by a change. A wrong result, a loss of data or a
# leak under the defaults is always mended, whatever was promised. An option, a warning or a note is
# no mending. An upgrade changes no guest, and all that users have stored still opens.
#
# Each entry has `concerns`, which says whom it concerns, `gain`, which says what they gain, and
# `step`, which says what they do at the upgrade. Keep the entries of one area together.
# CHANGELOG.md has the same texts, in the same order. A release empties this list.
#
# `places` names the facts of the record that differ, as "STORY / STEP / FACT", with * for any text.
# The value is today's, or `missing`. No story plays the entries without places.

- concerns: "**Installation:** everybody"
  gain: >-
    qlop runs on Python 3.14. The Debian package contains it, so one package fits Debian 12 and 13, and survives an upgrade of Debian. The
    package is only for amd64.
  step: >-
    Upgrade qlop to get fixes of its Python and OpenSSL: Debian's updates no longer bring them. With pip, install Python 3.14, and create
    `/opt/qlop` again with it. In a source directory, run `scripts/setup`, which replaces `.venv`.

- concerns: "**Installation:** a daemon without systemd, and readers of `/readyz`"
  gain: >-
    A part of qlop that hangs is told as a bug, and a daemon that has failed or was killed says so at its next start. `/readyz` fails if a
    hang may hide an outage, or if a bug keeps qlop from sending. `qlop run --dry-run` no longer pushes to Uptime Kuma, where it hid a dead
    daemon.
  step: >-
    Stop the daemon with SIGTERM, as systemd does, and not with SIGKILL.

- concerns: "**Installation:** a private CA"
  gain: >-
    The servers of notifications and downloads get the same strict check of their certificates on Debian 12 as on Debian 13.
  step: >-
    The CA needs the extension `keyUsage`, and the certificates of these servers need `authorityKeyIdentifier`.

- concerns: "**Secrets:** notes of guests, and tokens that only read"
  gain: >-
    Notes, which often have passwords, reach git only with `--notes`. Plans, the journal and readers do not get their text, not even that of
    a `description`. A replacement or a restore brings them along, but a rollback does not restore them. With `byHand: keep` or `ask`,
    edited notes stay, and a commit that would overwrite them asks. Plans and readers do not get the values of `args`, `entrypoint` and
    `lxc` either.
  step: >-
    Add `--notes` where `import`, `keep` or `adopt` should write them. To read notes from the daemon, use a token of `qlop token NAME
    --operate`. Search the history of git for passwords, and change them. Read the three values in PVE or in the manifest.

- concerns: "**Manifests:** no `policy.timezone`, on nodes that are not in UTC"
  gain: >-
    No window opens at an unintended time. Existing schedules go on in UTC. New windows stay closed, and so do those whose key you remove.
    `qlop approve --window` refuses such a window, and **Tonight** is the night of the nodes. New Cluster documents have the zone of the
    nodes.
  step: >-
    Write `policy.timezone`. The value `UTC` keeps all times. A script that appends `policy:` to a new Cluster document must merge it
    instead.

- concerns: "**Manifests:** everybody who removes a key"
  gain: >-
    A removed key gets its earlier value back, so `git revert` undoes a commit. Keys that you have removed before the upgrade stay as they
    are. Setup, `import` and `new` no longer write the line for this.
  step: >-
    For the old rule, write `changes: {removed: keep}`.
  places:
    "discovered_checks / * / qlop explain * --json: [].inherited.changes.removed *": missing
    "pipeline / * / qlop explain * --json: [].inherited.changes.removed *": missing

- concerns: "**Manifests:** new mount points"
  gain: >-
    A new mount point is in the backups. Existing volumes keep their setting. In a container that has run, it needs an approval, because it
    hides files. Setup, `import` and `new` no longer write the line for this.
  step: >-
    Write `backup: false` for one that needs no backup. To get no question, write `policy: {mountPoints: warn}`.

- concerns: "**Manifests:** a new `tpm` or `efiDisk`"
  gain: >-
    A new TPM has the version 2.0, and a new EFI disk has the type `4m`. It has Secure Boot only in a guest that qlop creates, also as a
    replacement. Existing devices stay.
  step: >-
    For the old devices, write `version: v1.2` or `type: 2m`, also where an approved change still waits.

- concerns: "**Manifests:** VMs with cloud-init"
  gain: >-
    A change that makes cloud-init run again upgrades no packages.
  step: >-
    To get these upgrades, write `cloudInit: {upgrade: true}`. For a change of 1.6.0 that still waits for a boot, write `upgrade: false`.

- concerns: "**Manifests:** disks with a `path`"
  gain: >-
    A disk that somebody has unmounted stays unmounted when it is moved or grown.
  step: >-
    Approve its mount.

- concerns: "**Manifests:** `placement.apartFrom`"
  gain: >-
    `placement.apartFrom` moves the guest with less impact: a stopped one, then a VM, then a container. A guest that can't move stays.
  step: >-
    Read the plan of step 1 if two such guests share a node now: the other one may move, and a live move needs no approval.

- concerns: "**Manifests:** a deleted `Vpn`"
  gain: >-
    The peers of a deleted `Vpn` no longer keep their access in silence.
  step: >-
    Approve the shutdown of its gateway.

- concerns: "**Git:** a protected branch"
  gain: >-
    Your branch can stay protected against qlop too.
  step: >-
    If qlop's key may push to the protected branch, take that right away. Let it push and delete the branches `qlop/*`. `qlop adopt` exits
    with 3 while its manifest waits for a merge.

- concerns: "**Git:** a shallow repository on the server"
  gain: >-
    qlop follows a shallow repository, and no longer stays at an old commit in silence.
  step: >-
    Read the plan of step 1, because the newest commit takes effect at the upgrade.

- concerns: "**Git:** submodules, absolute symlinks, and very large repositories"
  gain: >-
    In a clone, `qlop validate` and `qlop plan .` refuse the files that the daemon would refuse, such as a submodule. They leave out files
    that git ignores, with a warning. A commit has the limits of a directory: 32 levels of folders, and 200,000 files of any kind.
  step: >-
    If your daemon reads a directory with a submodule or an absolute symlink, and you validate on another machine, set `QLOP_DESIRED_STATE`
    there. In a larger repository, set `git.path`.

- concerns: "**Backups:** a storage with its own retention"
  gain: >-
    The retention of a storage no longer cuts a history of backups. If it keeps less than `keep`, qlop asks once. Nightly backups that
    replace only the oldest one of qlop go on. Others wait, and you are told.
  step: >-
    Answer the question: run `pvesm set STORAGE --prune-backups keep-all=1` on a node, or `qlop approve ID`.

- concerns: "**Backups:** new schedules, and containers without snapshots"
  gain: >-
    A first backup comes at its scheduled time, and not in the working hours after its commit. A backup for which PVE pauses a container has
    the impact `disconnect`, and names the space that it needs. qlop makes up no such backup unasked.
  step: >-
    For a backup at once, run `qlop backup NAME`. Approve a missed backup of such a container, or wait for its next time.

- concerns: "**Backups:** removed guests"
  gain: >-
    qlop protects the last backup of a removed guest before it destroys the guest. The destruction waits for backup storages that do not
    answer.
  step: >-
    Disable the backup storages that you no longer use. `qlop history` says how to end the protection.

- concerns: "**Backups:** restore tests"
  gain: >-
    Restore tests and test copies ask the checks with `reportOnly`, so a dead application no longer passes. A copy that fails such a check,
    or gets no address, is `not-verified`. The protection of a tested backup moves only to a backup that is proven as well. So an older
    backup may stay protected beside the newest one. `policy.restoreTest: require` accepts no test that has asked none of the checks of the
    service.
  step: >-
    Run `qlop restore-test NAME` once. Scripts must know `not-verified`. Give such a copy what it needs, or run `qlop accept NAME
    restore-test-not-verified -r WHY`. End an older protection in PVE when you no longer need it: `qlop backups NAME` says why it stays.

- concerns: "**Backups:** copies that PVE has restored with *Unique*"
  gain: >-
    qlop starts no guest while a copy with its name and its IP address runs.
  step: >-
    Shut the copy down, or give it another address.

- concerns: "**Snapshots:** `osUpdates`"
  gain: >-
    The snapshot of an update stays three days, also if all checks pass. So a start page can't cost you the way back.
  step: >-
    Allow space for these snapshots. Drain nodes with LVM-thin before a round of updates.

- concerns: "**Snapshots:** `qlop snapshot --for`"
  gain: >-
    `qlop snapshot --for` deletes the snapshot at its end, for people and scripts, unless the guest fails. A deletion that can pause the VM
    waits for a window, or asks. Stored orders keep their rule.
  step: >-
    To be asked, add `--at-end ask`. Give a window to each VM whose snapshots are on a network storage.
  places:
    "nightly_snapshots / * / pvesim: tasks of 107": qmsnapshot
    "nightly_snapshots / the first night / pvesim: snapshots of 107": before-N-N
    "nightly_snapshots / the second night / pvesim: snapshots of 107": before-N-N before-N-N
    "nightly_snapshots / * / pvesim: snapshots of 107": before-N-N before-N-N before-N-N
    "nightly_snapshots / * / pvesim: snapshots of 121": none
    "nightly_snapshots / a guest without checks / pvesim: tasks of 121": vzsnapshot vzdelsnapshot

- concerns: "**Restarts:** `qlop restart`"
  gain: >-
    A restart starts the guest as it is, and applies no change that waits for an approval or a window. If `qlop restart --waiting` leaves a
    reboot that needs an approval, it exits with 3. A restart names the values that are pending in PVE, and asks first. During a suspension
    or a freeze, it is refused at once.
  step: >-
    To apply a commit, run `qlop approve NAME`. Add `--yes` where a script should apply pending values, or set `pending` in an order for
    `POST /orders`. End a suspension before the restart.

- concerns: "**Restarts:** containers that ignore a shutdown"
  gain: >-
    The reboot of a container no longer stops it by force after the timeout, also in healing. PVE lists a shutdown and a start instead of
    `vzreboot`. In an HA resource of somebody else, the reboot needs an approval.
  step: >-
    Write `shutdown: {thenStop: true}` where force is wanted.

- concerns: "**Restarts:** `byHand: undo`"
  gain: >-
    With `byHand: undo`, a second stop of a guest within an hour stays, and qlop asks.
  step: >-
    A script that stops a guest and leaves its start to qlop must start it itself, or use `qlop restart`.

- concerns: "**Approvals:** `qlop approve NAME` and `--all`"
  gain: >-
    `qlop approve NAME` covers the same changes for people and scripts. Beside another change, it moves and mounts no disk, forces no stop,
    and does not reboot a container for a value that it does not use. `--all`, `qlop drain` and `qlop maintain` approve no forced stop
    either.
  step: >-
    Approve such a change by its printed ID. In JSON, the request for a forced stop has `needs_force`. A move that waits for one has no
    `approval`, and its `remedy` has the ID.

- concerns: "**Approvals:** scripts that approve"
  gain: >-
    Approvals for later can't pass the fuse unasked, whether they come from the page, a command or `POST /orders`. Without a terminal, or
    with `--yes`, `qlop approve` and `qlop undo` stop before they trip a fuse. `qlop approve` stops in a script too if the newest commit is
    not in force.
  step: >-
    If the number is intended, add `--pass-fuse`, or `"passes_fuse": true`. To approve without the newest commit, add `--yes`.

- concerns: "**Nodes:** `qlop drain` and `qlop revoke`"
  gain: >-
    `qlop drain` exits with 3 if the quorum or Ceph needs the node, also with `--dry-run`. So a script does not reboot that node. `qlop
    drain` and `qlop revoke` also ask if their output goes to a pipe. Without a quorum, they exit with 3 after three minutes. Commands ask
    on standard error, so a question never gets into a file or into JSON.
  step: >-
    Reboot only after exit code 0. A cluster of two nodes needs a QDevice for that. Add `--yes` or `--allow-restarts` to a drain that must
    not ask. Do not redirect standard error if you want to answer.

- concerns: "**Nodes:** `qlop maintain`"
  gain: >-
    `qlop maintain` approves all moves of a node at once, so the team gets no request for them. It prints each move. These moves go on if
    the command is interrupted. Without a terminal and without `--patch`, it exits with 3 before it moves a guest, and waits for no answer
    from a pipe.
  step: >-
    To stop the moves away from a node, run `qlop revoke NODE`. In a script, add `--patch`, or use `qlop drain --allow-restarts` and `qlop
    revoke`.

- concerns: "**Nodes:** scripts for a dead node"
  gain: >-
    Without a terminal, `qlop restore --node` and `qlop failback` print root's block and exit with 3. So a script gets the block before it
    expires. For a node with only unmanaged guests, `qlop restore --node` exits with 3 until the block is pasted.
  step: >-
    Paste the block, and run the command again.

- concerns: "**Monitoring:** everybody"
  gain: >-
    A restart, reset, backup, restore or `qlop recreate` that has failed or expired stays under NEEDS YOU for up to seven days, and is sent.
    A failed reset no longer blocks the next one.
  step: >-
    End an item with the `qlop revoke ID` that it shows. After the upgrade, failures of the last seven days appear once.

- concerns: "**Monitoring:** Prometheus and Grafana"
  gain: >-
    A restart of qlop or a failed scrape resolves no alert, and `QlopNotRunning` fires for a dead daemon beside another cluster.
  step: >-
    Load the alerting rules again, and import the dashboards. The rules are now one group. If you add a label to an alert, also add it to
    `without` in the rule `qlop:alert:kept`.

- concerns: "**Monitoring:** your own rules and dashboards"
  gain: >-
    A refused commit wakes nobody up. It sets `qlop_git_failing`, and no longer `qlop_stalled`. A disk on the storage of its backups is one
    risk of its guest, so a commit no longer resolves it falsely. Its code is always `disk-beside-backup`. Acceptances stay. The volumes of
    Windows without a drive letter, such as its recovery partition, are never reported as full.
  step: >-
    Use `qlop_manifests_refused` for errors in manifests. Replace `backup-beside-disk`, also in scripts. Remove `System Reserved` from the
    mount points.

- concerns: "**Monitoring:** Uptime Kuma"
  gain: >-
    A second monitor in Uptime Kuma reports a dead qlop, also while a guest is down.
  step: >-
    Add a push monitor, and run `qlop setup`, which asks for its URL after the first one. Give both monitors a heartbeat of 180 seconds and
    0 retries.

- concerns: "**Monitoring:** `/cluster-ok`"
  gain: >-
    `/cluster-ok` fails for each guest that the status shows as down, also for unmanaged guests beside manifests.
  step: >-
    For an unmanaged guest that may stay off, run `qlop accept NAME -r WHY`.

- concerns: "**Pipelines:** `qlop plan`"
  gain: >-
    `qlop plan` exits with 2 for each commit that changes a key, also if its effect comes later. `qlop plan --strict` fails only for what
    the commit adds, so one held guest no longer fails the requests of everybody. If it has a commit to compare with, it also fails for a
    removal. A comment whose check fails begins with the reason.
  step: >-
    Let pipelines pass with the exit codes 0 and 2. Add `--no-fail-on-removal` where a removal is intended. Without a daemon, set
    `QLOP_GIT_URL`, so that qlop has a commit to compare with.

- concerns: "**Pipelines:** `qlop report`"
  gain: >-
    `qlop report` is complete only if the commit is. It also waits for the work that the commit causes in other guests, firewall rules,
    routes and jobs, but not for earlier or unrelated work. It exits with 3 if a commit is only partly complete or partly replaced, or if
    the agent of a changed VM has fallen silent. Of commits that came into force together, each is judged without the later ones. `--wait`
    waits as long as it was told, also at a terminal, but ends at once for a replaced commit.
  step: >-
    Expect the exit code 3, and `is_replaced` in JSON. Answer what the report names, which may be an approval of a guest that the commit has
    not edited. Ctrl-C stops the wait.

- concerns: "**Pipelines:** a runner on qlop's machine"
  gain: >-
    `qlop plan --revision`, `report`, `status` and `guests` work [on any runner](docs/recipes.md#a-pipeline), with a token that can only
    read.
  step: >-
    Move your pipeline to an ordinary runner, and take the old runner's user out of the group `qlop-admin`.

- concerns: "**Pipelines:** Ansible"
  gain: >-
    Each host of `qlop guests --ansible` leads to the guest that it names. It has its name in PVE, and an address that only this guest has
    now. Guests on the test network are left out.
  step: >-
    If a manifest has another name than its guest in PVE, rename its file in `host_vars/`, and correct `--limit`. `qlop_name` still has the
    name of the manifest.

- concerns: "**Scripts:** old commands and options"
  gain: >-
    Each job has one command and one option. The old forms exit with 64.
  step: >-
    Replace `acknowledge` by `approve FINGERPRINT`, `break-glass` by `approve --emergency` (with `service/NAME` for `--service NAME`),
    `freeze` by `suspend --all`, `resume` by `revoke NAME`, `thaw` by `revoke freeze`, `undrain` by `revoke NODE`, `undelete` by `keep`,
    `docs` by `handbook`, and `heal report` by `healing`. Replace `approve --at` by `--from`, and `plan -r` by `--revision`. Replace
    `--yes-replace`, `--yes-build-empty` and `--confirm TEXT` by `--yes`. With `restore-dump --replace`, it needs `--database`.

- concerns: "**Scripts:** `qlop import NAME` and `qlop keep`"
  gain: >-
    One command keeps a change from PVE, also in a clone. For a managed guest, `qlop import NAME` exits with 1, and `import` has no
    `--undone` and no `--all-replicas`. `qlop keep web` means the guest `web` if there is one, and no longer cancels the removal of `web-2`.
  step: >-
    Run `qlop keep NAME` with the same options. Its `--json` is a list. To edit a clone although the daemon may write, add `--checkout DIR`.
    To cancel the removal of a replica, name it.

- concerns: "**Scripts:** readers of JSON"
  gain: >-
    Each value has one key.
  step: >-
    Read `hardware_id` for `witness`, `moved_disks` for `carries`, `next_build` for `yields`, `successor` for `heir`, and `change_policy`
    for `consents`.
  places:
    "discovered_checks / * / qlop explain * --json: *.witness *": missing
    "discovered_checks / * / qlop explain * --json: *.mark.carries *": missing
    "discovered_checks / * / qlop explain * --json: *.mark.yields *": missing
    "discovered_checks / * / qlop explain * --json: *.wanted.consents*": missing
    "pipeline / * / qlop explain * --json: *.witness *": missing
    "pipeline / * / qlop explain * --json: *.mark.carries *": missing
    "pipeline / * / qlop explain * --json: *.mark.yields *": missing
    "pipeline / * / qlop explain * --json: *.wanted.consents*": missing
    "watcher / * / qlop explain * --json: *.witness *": missing

- concerns: "**Scripts:** readers of text"
  gain: >-
    People and scripts read the same words. `qlop apply` and `qlop demo` end with "3/3 guests match their manifests", and no longer with
    "converged". The last line of a plan always has nouns.
  step: >-
    Use the exit code, or `--json`.

- concerns: "**Scripts:** commands that start a job"
  gain: >-
    `qlop backup`, `restore`, `restart`, `recreate`, `restore-test`, `test-copy` and `rebalance` wait for their result in scripts too, also
    with `--json`. So exit code 0 means that the job is done. Without a daemon, the command does the work itself, and `rebalance` fails.
  step: >-
    Expect the exit codes 1 and 3, and allow for the time. Add `--no-wait` where a script must not wait. A command that waits for many
    guests during the upgrade stops waiting. Its orders stay.
  places:
    "restore / a temporary copy / qlop test-copy erp-app --for 1h --json: exit code": 3

- concerns: "**Scripts:** guests with failing checks"
  gain: >-
    `qlop restart`, `qlop restore` and `qlop maintain` wait for all checks and mounts, also in scripts. They no longer call a dead
    application done, so they can take longer, and exit with 1 or 3. In `qlop status --json`, `works` replaces `has_reporting_checks`.
  step: >-
    Repair or remove broken checks, or use `qlop restart --no-all-checks`.
  places:
    "dead_node / * / *: .guests[].has_reporting_checks *": missing
    "discovered_checks / * / *: .guests[].has_reporting_checks *": missing
    "drain / * / *: .guests[].has_reporting_checks *": missing
    "hung_guests / * / *: .guests[].has_reporting_checks *": missing
    "pipeline / * / *: .guests[].has_reporting_checks *": missing
    "restore / * / *: .guests[].has_reporting_checks *": missing

- concerns: "**Scripts:** `qlop backup --tag`"
  gain: >-
    `qlop backup --tag` exits with 3 if it leaves out a guest with the tag, such as an unmanaged one.
  step: >-
    Adopt that guest, remove its tag, or give the names of the others.

- concerns: "**Scripts:** `qlop new` and `qlop prepare`"
  gain: >-
    In a script, `qlop new` no longer leaves out the backup that a person gets with Enter. With `--yes` it writes that backup, and so does
    `qlop prepare restore-test`. Otherwise it stops, and names the option.
  step: >-
    Add `--backup STORAGE` or `--backup none`.
  places:
    "pipeline / the end of the day / GET /status: .risks.risks[].kind is 'no-job'": missing
    "pipeline / with tokens / GET /metrics: qlop_guests_backup{state=missing}": 1
    "pipeline / with tokens / GET /metrics: qlop_guests_backup{state=undeclared}": 4

- concerns: "**Scripts:** answers at a terminal"
  gain: >-
    `qlop restore-dump` exits with 3 at a terminal too if it has left newer rows out. `qlop discover --yes` changes no existing check, at a
    terminal either. Ctrl-C or Ctrl-D at any question of `setup` or `discover` stops the command, with the exit code 130.
  step: >-
    Choose the dump with `--at`. To tighten checks, run `qlop discover` without `--yes`. Answer each question, or use `--yes`.

- concerns: "**Scripts:** long reasons, and `POST /orders`"
  gain: >-
    All orders have the same limits. A reason is one line of at most 200 characters, an id or a name has at most 512, a silence lasts at
    most 31 days, an emergency has an end, and no order ends at once. `POST /orders` refuses a misspelt name, and a backup, a reset or a
    claim that the command would refuse. So no order makes an unencrypted backup of a guest with `backup.encrypted`.
  step: >-
    Shorten longer reasons and ids, and send a valid end and valid names to `POST /orders`.
