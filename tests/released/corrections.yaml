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

- concerns: >-
    **Restores:** scripts that run `qlop restore --swap`
  gain: >-
    No swap gives a guest an empty disk in place of its data unasked.
  step: >-
    If the backup lacks a data disk, add `--keep-disks NAME` or `--from-backup NAME`. Such a swap that was ordered before the upgrade,
    but has not begun, waits for that choice.

- concerns: >-
    **Nodes:** VMs with the CPU type `host` or `max` on unequal nodes
  gain: >-
    No VM moves live to a processor that lacks its instructions. Without a suitable node, the move is a restart.
  step: >-
    Approve that restart, or add `--allow-restarts` to `qlop drain` and `qlop failback`.

- concerns: >-
    **Nodes:** scripts that run `qlop failback`
  gain: >-
    `qlop failback` waits for the checks of its guests, and exits with 3 if one does not work.
  step: >-
    Allow for the longer wait.

- concerns: >-
    **Guests:** commits that interrupt several services
  gain: >-
    The interruptions take turns, and stop after a guest that does not come back.
  step: >-
    Allow for the longer time in windows and pipelines. The fuse now also counts the services that wait for a changed one in `dependsOn`. For more turns at once, write `policy.budget.cluster`.

- concerns: >-
    **Guests:** twins with different names
  gain: >-
    qlop starts no guest while a running guest has the address that both had at the same time.
  step: >-
    Give one of them another address. To let both run, accept the alarm `twin` while they do.

- concerns: >-
    **Guests:** `qlop new --copy-of`
  gain: >-
    The first start of each copy in the network of its original asks, also for a container.
  step: >-
    Approve that start, or add `--vlan`.

- concerns: >-
    **Manifests:** several templates with one name
  gain: >-
    qlop no longer clones the oldest build without a word. Existing guests are not affected.
  step: >-
    Rename the old builds, or write the VMID in `source.clone.template`.

- concerns: >-
    **Secrets:** `args`, `lxc` and `entrypoint`
  gain: >-
    `qlop import`, `qlop keep` and the daemon write none of these values into a manifest, and `qlop explain --json` hides them.
  step: >-
    If a manifest has a password in one of them, change that password.

- concerns: >-
    **Monitoring:** accepted risks
  gain: >-
    An acceptance ends when its risk has been gone for a day, so it no longer hides a later loss of backups. That includes stored
    acceptances.
  step: >-
    If a risk returns by plan, accept it again with `--recurring`.

- concerns: >-
    **Pipelines:** scripts that run `qlop report`
  gain: >-
    A commit that waits only for a time, such as a window, gives the exit code 2 at once, and a failed one gives 1. Both gave 3.
  step: >-
    Let the job pass with the exit code 2, as the recipes do, unless its next step needs the complete change.

- concerns: >-
    **Approvals:** scripts that approve long before the change can begin
  gain: >-
    No approval for now interrupts a guest hours later.
  step: >-
    If more than an hour can pass until `qlop apply` or the end of a suspension, add `--for` to `qlop approve`. Stored approvals keep their ends.
