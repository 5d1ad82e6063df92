# What differs from the last release for a program that follows its manual.
#
# Such a program keeps working, unless users gain by a change. A wrong result, a loss of data or a
# leak under the defaults is always mended, whatever was promised. An option, a warning or a note is
# no mending. An upgrade changes no guest, and all that users have stored still opens.
#
# Each entry has `gain`, which says what users gain, and `step`, which says what they do at the
# upgrade. CHANGELOG.md has the same texts. A release empties this list.
#
# `places` names the facts of the record that differ, as "STORY / STEP / FACT", with * for any text.
# The value is today's, or `missing`. No story plays the entries without places.

# Hangs

- gain: >-
    A part of qlop that hangs is told as a bug, and a daemon that has failed or was killed says so at its next start. `/readyz` fails if a
    hang may hide an outage, or if a bug keeps qlop from sending. `qlop run --dry-run` no longer pushes to Uptime Kuma, where it hid a
    dead daemon.
  step: >-
    Stop the daemon with SIGTERM, as systemd does, and not with SIGKILL.

# Backups

- gain: >-
    The retention of a storage no longer cuts a history of backups. If it keeps less than `keep`, qlop asks once. Nightly backups that
    replace only the oldest one of qlop go on. Others wait, and you are told.
  step: >-
    Answer the question: run `pvesm set STORAGE --prune-backups keep-all=1` on a node, or `qlop approve ID`.

- gain: >-
    A first backup comes at its scheduled time, and not in the working hours after its commit.
  step: >-
    For a backup at once, run `qlop backup NAME`.

- gain: >-
    A backup for which PVE pauses a container has the impact `disconnect`, and names the space that it needs. qlop makes up no such backup
    unasked.
  step: >-
    Approve a missed backup, or wait for its next scheduled time.

- gain: >-
    A new mount point is in the backups. Existing volumes keep their setting.
  step: >-
    Write `backup: false` for a new mount point that needs none.

- gain: >-
    qlop protects the last backup of a removed guest before it destroys the guest. The destruction waits for backup storages that do not
    answer.
  step: >-
    Disable the backup storages that you no longer use. `qlop history` says how to end the protection.

# Snapshots

- gain: >-
    The snapshot of an update stays three days, also if all checks pass. So a start page can't cost you the way back.
  step: >-
    Allow space for these snapshots. Drain nodes with LVM-thin before a round of updates.

- gain: >-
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

# Checks

- gain: >-
    Restore tests and test copies ask the checks with `reportOnly`, so a dead application no longer passes. A copy that fails such a check,
    or gets no address, is `not-verified`.
  step: >-
    Scripts that read the state of a backup must know `not-verified`. Give the copy what it needs, or run `qlop accept NAME restore-test-not-verified -r WHY`.

- gain: >-
    The protection of a tested backup moves only to a backup that is proven as well. So an older backup may stay protected beside the newest
    one.
  step: >-
    `qlop backups NAME` says why. End that protection in PVE when you no longer need it.

- gain: >-
    `policy.restoreTest: require` accepts no test that has asked none of the checks of the service.
  step: >-
    Run `qlop restore-test NAME` once.

- gain: >-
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

- gain: >-
    A rollout stops if its change breaks a check with `reportOnly`. If you roll an update back, the other replicas do not get it.
  step: >-
    Nothing. To go on, follow the printed remedy.

- gain: >-
    `/cluster-ok` fails for each guest that the status shows as down, also for unmanaged guests beside manifests.
  step: >-
    For an unmanaged guest that may stay off, run `qlop accept NAME -r WHY`.

- gain: >-
    A disk on the storage of its backups is one risk of its guest, so a commit no longer resolves it falsely. Its code is always
    `disk-beside-backup`. Acceptances stay.
  step: >-
    Replace `backup-beside-disk` in scripts and alerting rules.

- gain: >-
    The volumes of Windows without a drive letter, such as its recovery partition, are never reported as full.
  step: >-
    Remove `System Reserved` from the mount points in your own dashboards.

# Approvals and other orders

- gain: >-
    Approvals for later can't pass the fuse unasked, whether they come from the page, a command or `POST /orders`. Without a terminal, or with
    `--yes`, `qlop approve` and `qlop undo` stop before they trip a fuse.
  step: >-
    If the number is intended, add `--pass-fuse`, or `"passes_fuse": true`.

- gain: >-
    `qlop approve NAME` covers the same changes for people and scripts. Beside another change, it moves and mounts no disk, and does not
    reboot a container for a value that it does not use.
  step: >-
    Approve such a change by its printed ID.

- gain: >-
    `qlop approve` stops in a script too if the newest commit is not in force.
  step: >-
    Add `--yes` to approve what the command shows.

- gain: >-
    All orders have the same limits. A reason is one line of at most 200 characters, a silence lasts at most 31 days, an emergency has an end,
    and no order ends at once. `POST /orders` refuses a misspelt name, and a backup, a reset or a claim that the command would refuse. So
    no order makes an unencrypted backup of a guest with `backup.encrypted`.
  step: >-
    Shorten longer reasons, and send a valid end and valid names to `POST /orders`.

# Scripts

- gain: >-
    `qlop plan --strict` fails only for what the commit adds, so one held guest no longer fails the requests of everybody. If it has a
    commit to compare with, it also fails for a removal. A comment whose check fails begins with the reason.
  step: >-
    Add `--no-fail-on-removal` where a removal is intended. Without a daemon, set `QLOP_GIT_URL`, so that qlop has a commit to compare
    with.

- gain: >-
    `qlop plan` exits with 2 for each commit that changes a key, also if its effect comes later.
  step: >-
    Let pipelines pass with the exit codes 0 and 2.

- gain: >-
    `qlop backup`, `restore`, `restart`, `recreate`, `restore-test`, `test-copy` and `rebalance` wait for their result in scripts too, also
    with `--json`. So exit code 0 means that the job is done. Without a daemon, the command does the work itself, and `rebalance` fails.
  step: >-
    Expect the exit codes 1 and 3, and allow for the time. Add `--no-wait` where a script must not wait.
  places:
    "restore / a temporary copy / qlop test-copy erp-app --for 1h --json: exit code": 3

- gain: >-
    `qlop drain` exits with 3 if the quorum or Ceph needs the node, also with `--dry-run`. So a script does not reboot that node.
  step: >-
    Reboot only after exit code 0. A cluster of two nodes needs a QDevice for that.

- gain: >-
    `qlop report` exits with 3 if a commit is only partly complete, or if the agent of a changed VM has fallen silent. `--wait` waits as long
    as it was told, also at a terminal.
  step: >-
    Answer what the report names. Press Ctrl-C to stop waiting.

- gain: >-
    Without a terminal and without `--patch`, `qlop maintain` exits with 3 before it moves a guest. It no longer waits for an answer from a
    pipe.
  step: >-
    In a script, add `--patch`, or use `qlop drain --allow-restarts` and `qlop revoke`.

- gain: >-
    `qlop drain` and `qlop revoke` also ask if their output goes to a pipe. Without a quorum, they exit with 3 after three minutes. Commands
    ask on standard error, so a question never gets into a file or into JSON.
  step: >-
    Add `--yes` or `--allow-restarts` to a drain that must not ask. Do not redirect standard error if you want to answer.

- gain: >-
    Without a terminal, `qlop restore --node` and `qlop failback` print root's block and exit with 3. So a script gets the block before it
    expires. For a node with only unmanaged guests, `qlop restore --node` exits with 3 until the block is pasted.
  step: >-
    Paste the block, and run the command again.

- gain: >-
    `qlop backup --tag` exits with 3 if it leaves out a guest with the tag, such as an unmanaged one.
  step: >-
    Adopt that guest, remove its tag, or give the names of the others.

- gain: >-
    In a script, `qlop new` no longer leaves out the backup that a person gets with Enter. With `--yes` it writes that backup, and so does
    `qlop prepare restore-test`. Otherwise it stops, and names the option.
  step: >-
    Add `--backup STORAGE` or `--backup none`.
  places:
    "pipeline / the end of the day / GET /status: .risks.risks[].kind is 'no-job'": missing
    "pipeline / with tokens / GET /metrics: qlop_guests_backup{state=missing}": 1
    "pipeline / with tokens / GET /metrics: qlop_guests_backup{state=undeclared}": 4

- gain: >-
    `qlop restore-dump` exits with 3 at a terminal too if it has left newer rows out. `qlop discover --yes` changes no existing check, at a
    terminal either.
  step: >-
    Choose the dump with `--at`. To tighten checks, run `qlop discover` without `--yes`.
- gain: >-
    An id or a name in an order has at most 512 characters, so no request can flood the status and the messages.
  step: >-
    Send shorter ids to `POST /orders`.

- gain: >-
    `qlop maintain` approves all moves of a node at once, so the team gets no request for them. It prints each move. These moves go on if the
    command is interrupted.
  step: >-
    To stop the moves away from a node, run `qlop revoke NODE`.

- gain: >-
    No consent to the moves of `qlop drain` or `qlop maintain` approves a forced stop. In JSON, a move that waits for one has no `approval`.
  step: >-
    Approve a forced stop with `qlop approve`. The `remedy` of the move has the id.

# Restarts

- gain: >-
    A restart starts the guest as it is, and applies no change that waits for an approval or a window. If `qlop restart --waiting`
    leaves a reboot that needs an approval, it exits with 3.
  step: >-
    To apply a commit, run `qlop approve NAME`.

- gain: >-
    A restart names the values that are pending in PVE, and asks first. During a suspension or a freeze, it is refused at once.
  step: >-
    Add `--yes` where a script should apply pending values, or set `pending` in an order for `POST /orders`. End a suspension before the
    restart.

- gain: >-
    The reboot of a container no longer stops it by force after the timeout, also in healing. PVE lists a shutdown and a start instead of
    `vzreboot`. In an HA resource of somebody else, the reboot needs an approval.
  step: >-
    Write `shutdown: {thenStop: true}` where force is wanted.

# Defaults of manifests

- gain: >-
    With `byHand: undo`, a second stop of a guest within an hour stays, and qlop asks.
  step: >-
    A script that stops a guest and leaves its start to qlop must start it itself, or use `qlop restart`.

- gain: >-
    If the nodes are not in UTC, no window opens at another time after the removal of `policy.timezone`. Without that key, `qlop approve
    --window` refuses a window that stays closed, and **Tonight** is the night of the nodes.
  step: >-
    Write `policy.timezone`.

- gain: >-
    A new mount point in a container that has run needs an approval, because it hides files.
  step: >-
    For the old rule, write `policy: {mountPoints: warn}`.

- gain: >-
    A removed key gets its earlier value back, so `git revert` undoes a commit. Keys that you have removed before the upgrade stay as they
    are. Setup, `import` and `new` no longer write the lines for this default and the one above.
  step: >-
    For the old rule, write `changes: {removed: keep}`.
  places:
    "discovered_checks / * / qlop explain * --json: [].inherited.changes.removed *": missing
    "pipeline / * / qlop explain * --json: [].inherited.changes.removed *": missing

- gain: >-
    A change that makes cloud-init run again upgrades no packages.
  step: >-
    To get these upgrades, write `cloudInit: {upgrade: true}`. For a change of 1.6.0 that still waits for a boot, write `upgrade: false`.

- gain: >-
    A disk that somebody has unmounted stays unmounted when it is moved or grown.
  step: >-
    Approve its mount.

- gain: >-
    A new TPM has the version 2.0, and a new EFI disk has the type `4m`. It has Secure Boot only in a guest that qlop creates, also
    as a replacement. Existing devices stay.
  step: >-
    For the old devices, write `version: v1.2` or `type: 2m`, also where an approved change still waits.

- gain: >-
    New Cluster documents have the time zone of the nodes. Without `policy.timezone`, existing schedules go on in UTC, and new windows stay
    closed if the nodes are not in UTC.
  step: >-
    Write `policy.timezone`. The value `UTC` keeps all times. A script that appends `policy:` to a new Cluster document must merge it
    instead.

- gain: >-
    Notes, which often have passwords, reach git only with `--notes`. Plans, the journal and readers do not get their text, not even that
    of a `description`. A replacement or a restore brings them along, but a rollback does not restore them.
    With `byHand: keep` or `ask`, edited notes stay, and a commit that would overwrite them asks.
  step: >-
    Add `--notes` where `import`, `keep` or `adopt` should write them. To read notes from the daemon, use a token of `qlop token NAME
    --operate`. Search the history of git for passwords, and change them.

- gain: >-
    The peers of a deleted `Vpn` no longer keep their access in silence.
  step: >-
    Approve the shutdown of its gateway.

# Monitors

- gain: >-
    A restart of qlop or a failed scrape resolves no alert, and `QlopNotRunning` fires for a dead daemon beside another cluster.
  step: >-
    Load the alerting rules again, and import the dashboards. The rules are now one group. If you add a label to an alert, also add it
    to `without` in the rule `qlop:alert:kept`.

- gain: >-
    A refused commit wakes nobody up. It sets `qlop_git_failing`, and no longer `qlop_stalled`.
  step: >-
    In your own rules about errors in manifests, use `qlop_manifests_refused`.

- gain: >-
    A second monitor in Uptime Kuma reports a dead qlop, also while a guest is down.
  step: >-
    Add a push monitor, and run `qlop setup`, which asks for its URL after the first one. Give both monitors a heartbeat of 180 seconds
    and 0 retries.

- gain: >-
    qlop starts no guest while a copy with its name and its IP address runs, as after a restore with *Unique*.
  step: >-
    Shut the copy down, or give it another address.

- gain: >-
    `qlop approve --all` leaves out the forced stop of a guest that has not shut down. So does `qlop approve NAME`, if another change of
    the guest waits.
  step: >-
    Approve a forced stop by its ID. In JSON, its request has `needs_force`.

# Installation

- gain: >-
    qlop runs on Python 3.14. The Debian package contains it, so one package fits Debian 12 and 13, and survives an upgrade of Debian. The
    package is only for amd64.
  step: >-
    Upgrade qlop to get fixes of its Python and OpenSSL: Debian's updates no longer bring them. With pip, install Python 3.14, and create
    `/opt/qlop` again with it. In a source directory, run `scripts/setup`, which replaces `.venv`.

- gain: >-
    The servers of notifications and downloads get the same strict check of their certificates on Debian 12 as on Debian 13.
  step: >-
    If these servers have a private CA, it needs the extension `keyUsage`, and their certificates need `authorityKeyIdentifier`.

- gain: >-
    `qlop report` is never complete for a change that a later commit has replaced, and `--wait` ends at once for a replaced commit. Of
    commits that came into force together, each is judged without the later ones.
  step: >-
    Expect the exit code 3 for a partly replaced commit. In JSON, it has `is_replaced`.

# Pull requests, the inventory and orders

- gain: >-
    Your branch can stay protected against qlop too.
  step: >-
    If qlop's key may push to the protected branch, take that right away. Let it push and delete the branches `qlop/*`. `qlop adopt` exits
    with 3 while its manifest waits for a merge.

- gain: >-
    In a clone, `qlop validate` and `qlop plan .` refuse the files that the daemon would refuse, such as a submodule. They leave out files
    that git ignores, with a warning.
  step: >-
    If your daemon reads a directory with a submodule or an absolute symlink, and you validate on another machine, set `QLOP_DESIRED_STATE`
    there.

- gain: >-
    A commit has the limits of a directory: 32 levels of folders, and 200,000 files of any kind.
  step: >-
    In a larger repository, set `git.path`.

- gain: >-
    qlop follows a shallow repository, and no longer stays at an old commit in silence.
  step: >-
    If your server has a shallow repository, run `qlop plan .` in a clone before the upgrade, because the newest commit then takes effect.

- gain: >-
    Each host of `qlop guests --ansible` leads to the guest that it names. It has its name in PVE, and an address that only this guest has
    now. Guests on the test network are left out.
  step: >-
    If a manifest has another name than its guest in PVE, rename its file in `host_vars/`, and correct `--limit`. `qlop_name` still has the
    name of the manifest.

- gain: >-
    `qlop plan --revision`, `report`, `status` and `guests` work [on any runner](docs/recipes.md#a-pipeline), with a token that can only
    read.
  step: >-
    Move your pipeline to an ordinary runner, and take the old runner's user out of the group `qlop-admin`.

- gain: >-
    `qlop report` also waits for the work that a commit causes in other guests, and for its firewall rules, routes and jobs. It does not
    wait for their earlier or unrelated work.
  step: >-
    Nothing. A pipeline may now wait for an approval of a guest that the commit has not edited.

- gain: >-
    `placement.apartFrom` moves the guest with less impact: a stopped one, then a VM, then a container. A guest that can't move stays.
  step: >-
    Look at `qlop plan` before the upgrade if two such guests share a node now: the other one may move, and a live move needs no approval.

- gain: >-
    The order of a snapshot ends when qlop sees that the snapshot is gone. After years of nightly snapshots, `qlop revoke` and `qlop
    snapshot` no longer time out. `qlop history` keeps all orders.
  step: >-
    Nothing. With thousands of old orders, the first start takes some seconds longer.

- gain: >-
    A command that waits for many guests, such as `qlop backup --tag`, asks the daemon for all of them with one request.
  step: >-
    A command that was waiting during the upgrade stops waiting. Its orders stay.

- gain: >-
    Plans and reading tokens no longer get the values of `args`, `entrypoint` and `lxc`, which may have passwords.
  step: >-
    Read them in PVE and in the manifest.

- gain: >-
    A restart, reset, backup, restore or `qlop recreate` that has failed or expired stays under NEEDS YOU for up to seven days, and is sent.
    A failed reset no longer blocks the next one.
  step: >-
    End an item with the `qlop revoke ID` that it shows. After the upgrade, failures of the last seven days appear once.
