# Alerting rules for Prometheus. To load them, add this file to prometheus.yml:
#
#   rule_files: [/etc/prometheus/qlop-alerts.yaml]
#
# `critical`: act now. `warning`: act on the next working day.
#
# Give each cluster a job of its own. A daemon and its standby share one job.
#
# A value that qlop does not know has no series, and `last_over_time` bridges a short time without
# it. A failed scrape or a restart of qlop takes all series away. The last line of each expression
# then keeps the alert. A kept alert has the value 0, because its real value is unknown.
#
# `qlop silence` prevents new alerts about outages, by the gauge qlop_silenced. An outage that was
# firing before goes on, so that its end is sent when it is really over. The effects of a silenced
# outage start no alert either, because Alertmanager has no alert by which to inhibit them.
groups:
  # One group, so that each rule sees the results of the rules above it from the same moment.
  - name: qlop
    rules:
      # Gaps in the data

      - record: qlop:instance:known
        # The targets at which qlop has ever answered, until they are removed from prometheus.yml.
        expr: >-
          group by (job, instance) (qlop_leading
          or up and on (job, instance) last_over_time(qlop:instance:known[7d]))

      - record: qlop:job:known
        # A job also stays known while none of its targets answers, as after a wrong new address.
        expr: >-
          group by (job) (qlop:instance:known
          or last_over_time(qlop:job:known[10m]) and on (job) max by (job) (up) == 0)

      - record: qlop:job:missing
        # No daemon of the job has a status: it does not answer, starts, or waits for the lease.
        expr: >-
          (qlop:job:known or group by (job) (last_over_time(qlop_leading[10m])))
          unless on (job) (qlop_leading == 1 or qlop_last_observation_timestamp_seconds > 0)

      - record: qlop:job:gap
        # After a start, qlop needs some minutes to check everything again. The counter shows a
        # restart between two scrapes. A daemon that has led all the time has only missed scrapes.
        expr: >-
          group by (job) (qlop:job:missing
          or resets(qlop_cycles_total[5m]) > 0 and on (job, instance) qlop_leading == 1
          or last_over_time(qlop:job:missing[5m]) unless on (job) (qlop_leading
          and last_over_time(qlop_leading[10m] offset 5m) and min_over_time(qlop_leading[15m]) == 1
          and on (job, instance) sum by (job, instance) (resets(qlop_cycles_total[15m])) == 0))

      - record: qlop:alert:kept
        # If you add a label to an alert, also add it to `without`.
        expr: |
          0 * max without (alertstate, severity) (
            # A firing alert lasts for the whole gap.
            ALERTS{alertname=~"Qlop.+", alertstate="firing"} and on (job) qlop:job:gap

            # A pending alert goes on waiting for 10 minutes without data.
            or ALERTS{alertname=~"Qlop.+"} and on (job) qlop:job:missing
            and on (job) max_over_time(qlop_leading[10m]) == 1

            # After a takeover, an alert lasts until that of the other daemon fires.
            or ALERTS{alertname=~"Qlop.+", alertstate="firing"} and on (job) qlop:job:known
            and ignoring (instance, alertstate) ALERTS{alertname=~"Qlop.+", alertstate="pending"}

            # These two alerts have the job of an exporter.
            or ALERTS{alertname="QlopExporterDown"} and on (job, instance) up == 0 and on () qlop:job:gap
            or ALERTS{alertname="QlopBalancerHasNoServer", alertstate="firing"} and on (job, instance) up == 0
            or ALERTS{alertname="QlopBalancerHasNoServer"}
            and on (job, instance) (up == 0 and max_over_time(up[10m]) == 1)
          )

      # The daemon

      - alert: QlopNotRunning
        expr: qlop:job:known unless on (job) qlop_leading == 1 or absent(qlop:job:known)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No qlop daemon manages the cluster{{ with $labels.job }} (job {{ . }}){{ end }}.
          description: >-
            Guests keep running, but nothing starts or repairs them. Run `systemctl status qlop` on
            the machine of qlop. If it is running, `qlop status` shows what it waits for.

      - alert: QlopClusterNotSeen
        # Only a node that answers can report a lost quorum. So no silence covers a blind qlop.
        # A daemon that starts reports the time 0, and the range has the time of its last run.
        expr: >-
          time() - max by (job) (max_over_time(qlop_last_observation_timestamp_seconds[10m])) > 300
          and on (job) qlop_last_observation_timestamp_seconds
          unless on (job) (qlop_silenced{code="no-quorum"}
          unless on (job) ALERTS{alertname="QlopClusterNotSeen", alertstate="firing"})
          or ignoring (alertname) qlop:alert:kept{alertname="QlopClusterNotSeen"}
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: qlop could not read the whole cluster for more than 5 minutes.
          description: >-
            qlop changes nothing until it can read all nodes and guests. Run `qlop status`: it
            shows what does not answer.

      - alert: QlopStalled
        expr: >-
          qlop_stalled == 1
          unless on (instance) (qlop_silenced{code="no-quorum"}
          unless on (instance) ALERTS{alertname="QlopStalled", alertstate="firing"})
          or ignoring (alertname) qlop:alert:kept{alertname="QlopStalled"}
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: qlop has changed nothing for 10 minutes, because something prevents it.
          description: >-
            Run `qlop status`. The part NEEDS YOU gives the reason, for example a cluster without
            quorum.

      - alert: QlopJournalFailing
        expr: >-
          qlop_journal_failing == 1
          or ignoring (alertname) qlop:alert:kept{alertname="QlopJournalFailing"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: qlop cannot use its journal, and changes nothing.
          description: >-
            Run `qlop status` for the reason. Most often the disk with /var/lib/qlop is full or
            read-only. qlop continues when it can write again.

      - alert: QlopFuseTripped
        expr: >-
          qlop_fuses_blown > 0
          or ignoring (alertname) qlop:alert:kept{alertname="QlopFuseTripped"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A change would interrupt or remove too many guests at once, and needs an approval.
          description: >-
            Run `qlop status`. If the change is a mistake, revert it in the manifests. If it is
            intended, run the command `qlop approve` that is shown.

      - alert: QlopJournalIncomplete
        expr: >-
          qlop_guests_held{reason="journal-incomplete"} > 0
          or ignoring (alertname) qlop:alert:kept{alertname="QlopJournalIncomplete"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The journal of qlop is new or too old, so no guest is created or replaced.
          description: >-
            Restore guests that were deleted. Then run `qlop confirm-missing`: it lists the guests
            that do not exist and asks you to confirm the list.

      - alert: QlopEmergency
        expr: >-
          qlop_orders{kind="break-glass"} > 0
          or ignoring (alertname) qlop:alert:kept{alertname="QlopEmergency"}
        labels: {severity: warning}
        annotations:
          summary: Somebody has declared an emergency with `qlop approve --emergency`.
          description: >-
            Changes no longer wait for approvals and maintenance windows. `qlop status` shows who
            declared the emergency, and when it ends. `qlop revoke` ends it earlier.

      - alert: QlopClocksDiffer
        expr: >-
          qlop_clock_difference_seconds != 0
          or ignoring (alertname) qlop:alert:kept{alertname="QlopClocksDiffer"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The clocks of qlop's machine and of the cluster differ by more than a minute.
          description: >-
            qlop makes no change that can lose data until they agree. Run `timedatectl` on qlop's machine
            and on the nodes, and correct the time synchronization.

      - alert: QlopEndpointDown
        # An endpoint does not name its node. So each silenced node that is off explains one endpoint.
        expr: >-
          qlop_api_endpoint_up == 0
          unless (qlop_api_endpoint_up and on (instance) (count by (instance) (qlop_api_endpoint_up == 0)
          <= count by (instance) (qlop_node_online == 0
          and on (instance, node) label_replace(qlop_silenced{code="node"}, "node", "$1", "subject", "(.+)")))
          unless on (instance, endpoint) ALERTS{alertname="QlopEndpointDown", alertstate="firing"})
          or ignoring (alertname) qlop:alert:kept{alertname="QlopEndpointDown"}
        # Longer than the planned reboot of a node.
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The API of {{ $labels.endpoint }} does not answer qlop.
          description: >-
            qlop uses the other endpoints. Check that the node is online, and run `systemctl status
            pveproxy` on it.

      - alert: QlopCommandsUnreachable
        expr: >-
          qlop_listening{at="socket"} == 0
          or ignoring (alertname) qlop:alert:kept{alertname="QlopCommandsUnreachable"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The commands of qlop cannot reach the daemon.
          description: >-
            Guests are managed as usual. The log has the reason: `journalctl -u qlop -g listen`.

      - alert: QlopCycleFailed
        expr: >-
          increase(qlop_cycles_total{outcome="failed"}[15m]) > 0
          or ignoring (alertname) qlop:alert:kept{alertname="QlopCycleFailed"}
        labels: {severity: warning}
        annotations:
          summary: A cycle of qlop failed because of a bug.
          description: >-
            qlop tries again. Run `qlop status`. `qlop doctor` prints the data for a bug report.

      - alert: QlopPartFailed
        expr: >-
          increase(qlop_bugs_total{part!="cycle"}[15m]) > 0
          or ignoring (alertname) qlop:alert:kept{alertname="QlopPartFailed"}
        labels: {severity: warning}
        annotations:
          summary: A bug has stopped a part of qlop ({{ $labels.part }}).
          description: >-
            The other parts go on. Run `qlop status`. `qlop doctor` prints the data for a bug report.

      - alert: QlopGitFailing
        expr: >-
          qlop_git_failing == 1
          or ignoring (alertname) qlop:alert:kept{alertname="QlopGitFailing"}
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: qlop can't use the newest manifests from git.
          description: >-
            The last valid commit stays in force, so newer changes have no effect. Run `qlop status`
            for the reason.

      - alert: QlopFleetReportsFailing
        expr: >-
          qlop_fleet_reports_failing == 1
          or ignoring (alertname) qlop:alert:kept{alertname="QlopFleetReportsFailing"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: qlop can't exchange reports with the other clusters.
          description: New commits may not reach later rings. Run `qlop status` for the reason.

      - alert: QlopStandbyNotReady
        expr: >-
          qlop_standby_not_ready == 1
          or ignoring (alertname) qlop:alert:kept{alertname="QlopStandbyNotReady"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The hot standby of qlop can't take over.
          description: The active daemon works. Run `qlop status` on its machine for the reason.

      - alert: QlopNeedsYou
        # Whatever `qlop status` shows as down or under NEEDS YOU. Many guests share one alert.
        # The guests of a lost network start no alert of their own. A silenced problem counts only
        # if it was part of the firing alert before its silence.
        expr: >-
          sum without (subject) (qlop_problem unless (qlop_problem{topic="outages"}
          and on (instance, subject) label_replace(qlop_guest_network_lost, "subject", "$1", "guest", "(.+)")
          unless on (instance, code, topic) ALERTS{alertname="QlopNeedsYou", alertstate="firing"})
          unless on (instance, code, subject)
          (qlop_silenced unless on (instance, code, subject) qlop:problem:alerted)) > 0
          or ignoring (alertname) qlop:alert:kept{alertname="QlopNeedsYou"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "qlop needs you: {{ $labels.code }}{{ with $value }} ({{ . }}){{ end }}."
          description: Run `qlop status` for the subjects, the reason and the remedy.

      - record: qlop:problem:alerted
        # The alert above has no label `subject`. This remembers its subjects until their end.
        expr: >-
          qlop_problem and on (instance, code, subject) qlop:problem:alerted
          or qlop_problem and on (instance, code, topic) ALERTS{alertname="QlopNeedsYou", alertstate="firing"}
          unless on (instance, code, subject) qlop_silenced
          or qlop:problem:alerted and on (job) qlop:job:gap

      - alert: QlopNotificationsFailing
        expr: >-
          qlop_notifications_failing > 0
          or ignoring (alertname) qlop:alert:kept{alertname="QlopNotificationsFailing"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: qlop can't send its notifications.
          description: qlop keeps the messages and tries again. Run `qlop status` for the reason.

      - alert: QlopGuestsNotReady
        # A guest that only waits is no problem, and neither is the build of a template. An approval
        # has its own alert. The range of 10 minutes covers a new attempt after a failure.
        expr: >-
          qlop_guest_ready{guest!~".+@v[0-9]+(-.+)?"} == 0
          unless on (instance, guest) (qlop_guest_maintenance or qlop_guest_held
          unless on (instance, guest) label_replace(
          max_over_time(qlop_hold_needs_person{reason!="approval"}[10m]) == 1,
          "guest", "$1", "subject", "(.+)"))
          unless on (instance, guest) (label_replace(qlop_silenced{code="guest"}, "guest", "$1", "subject", "(.+)")
          unless on (instance, guest) ALERTS{alertname="QlopGuestsNotReady", alertstate="firing"})
          or ignoring (alertname) qlop:alert:kept{alertname="QlopGuestsNotReady"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Guest {{ $labels.guest }} has differed from its manifest for 30 minutes.
          description: Run `qlop explain {{ $labels.guest }}` for the reason.

      - alert: QlopAccessWrong
        expr: >-
          qlop_access_paths{result="wrong"} > 0
          or ignoring (alertname) qlop:alert:kept{alertname="QlopAccessWrong"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The access to {{ $labels.service }} differs from its allowFrom.
          description: A declared path is shut, or another one is open. `qlop access` shows which.

      - alert: QlopSoftwareNotCurrent
        expr: >-
          qlop_software_held and on (instance, kind, guest) label_replace(label_replace(
          qlop_hold_needs_person{reason!="approval"} == 1,
          "kind", "$1", "subject", "(.+)/.+"), "guest", "$1", "subject", ".+/(.+)")
          or ignoring (alertname) qlop:alert:kept{alertname="QlopSoftwareNotCurrent"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The software of guest {{ $labels.guest }} needs attention ({{ $labels.reason }}).
          description: Run `qlop explain {{ $labels.kind }}/{{ $labels.guest }}` for the reason.

      - alert: QlopTemplateHeld
        expr: >-
          qlop_template_held and on (instance, template) label_replace(
          qlop_hold_needs_person{reason!="approval"} == 1,
          "template", "$1", "subject", "template/(.+)")
          or ignoring (alertname) qlop:alert:kept{alertname="QlopTemplateHeld"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Template {{ $labels.template }} needs attention ({{ $labels.reason }}).
          description: >-
            New guests get its last good version, if there is one. Run `qlop explain
            template/{{ $labels.template }}` for the reason.

      - alert: QlopDrainBlocked
        expr: >-
          qlop_drain_state{state="blocked"} == 1
          or ignoring (alertname) qlop:alert:kept{alertname="QlopDrainBlocked"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: A guest cannot leave node {{ $labels.node }}, which is being drained.
          description: Do not reboot the node yet. `qlop status` shows the guest and the reason.

      - alert: QlopApprovalWaiting
        expr: >-
          last_over_time(qlop_approval_waiting[10m])
          or ignoring (alertname) qlop:alert:kept{alertname="QlopApprovalWaiting"}
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: A change of {{ $labels.subject }} has waited for an approval for a day.
          description: >-
            Run `qlop status`. Approve the change with `qlop approve ID`, or revert it in the
            manifests.

      # Outages

      - alert: QlopNoQuorum
        expr: >-
          qlop_cluster_quorum_lost == 1
          unless on (instance) (qlop_silenced{code="no-quorum"}
          unless on (instance) ALERTS{alertname="QlopNoQuorum", alertstate="firing"})
          or ignoring (alertname) qlop:alert:kept{alertname="QlopNoQuorum"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The cluster has no quorum.
          description: >-
            No guest can be started or changed. Run `pvecm status` on a node, and bring the missing
            nodes back.

      - alert: QlopNodeDown
        expr: >-
          last_over_time(qlop_node_down[10m]) == 1
          unless (last_over_time(qlop_node_down[10m]) and on (job, node) qlop_node_down == 0
          unless qlop_node_down)
          unless on (instance, node) ((label_replace(qlop_silenced{code="node"}, "node", "$1", "subject", "(.+)")
          or label_replace(last_over_time(qlop_silenced{code="node"}[10m]), "node", "$1", "subject", "(.+)")
          unless on (instance, node) qlop_node_down)
          unless on (instance, node) ALERTS{alertname="QlopNodeDown", alertstate="firing"})
          or ignoring (alertname) qlop:alert:kept{alertname="QlopNodeDown"}
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.node }} is offline.
          description: >-
            Check the power and the network of the node. `qlop status` shows its guests. If the node is dead, and
            qlop manages guests on it, run `qlop restore --node {{ $labels.node }}`.

      - alert: QlopGuestDown
        # A backup can make health checks fail. It prevents a new alert, but does not end one.
        # Guests on an offline node have no qlop_guest_running, so their backup does not count.
        # A lost network has QlopNetworkLost. It also prevents a new alert, and ends none.
        expr: >-
          last_over_time(qlop_guest_down[10m]) == 1
          unless (last_over_time(qlop_guest_down[10m]) and on (job, guest) qlop_guest_down == 0
          unless qlop_guest_down)
          unless on (instance, guest) (qlop_guest_maintenance
          and on (instance, guest) qlop_guest_running
          unless on (instance, guest) ALERTS{alertname="QlopGuestDown", alertstate="firing"})
          unless on (instance, guest) ((qlop_guest_network_lost
          or last_over_time(qlop_guest_network_lost[10m]) unless qlop_guest_down)
          unless on (instance, guest) ALERTS{alertname="QlopGuestDown", alertstate="firing"})
          unless on (instance, guest) ((label_replace(qlop_silenced{code="guest"}, "guest", "$1", "subject", "(.+)")
          or label_replace(last_over_time(qlop_silenced{code="guest"}[10m]), "guest", "$1", "subject", "(.+)")
          unless on (instance, guest) qlop_guest_down)
          unless on (instance, guest) ALERTS{alertname="QlopGuestDown", alertstate="firing"})
          unless on (job) qlop:job:missing
          or ignoring (alertname) qlop:alert:kept{alertname="QlopGuestDown"}
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: Guest {{ $labels.guest }} is down.
          description: >-
            The guest does not run, or a health check fails. Run `qlop explain {{ $labels.guest }}`
            for the reason.

      - alert: QlopMaintenanceTooLong
        expr: >-
          qlop_guest_maintenance
          and on (instance, guest) (qlop_guest_running == 0 or qlop_guest_healthy == 0)
          unless on (instance, guest) (qlop_guest_network_lost
          unless on (instance, guest) ALERTS{alertname="QlopMaintenanceTooLong", alertstate="firing"})
          unless on (instance, guest) (label_replace(qlop_silenced{code="guest"}, "guest", "$1", "subject", "(.+)")
          unless on (instance, guest) ALERTS{alertname="QlopMaintenanceTooLong", alertstate="firing"})
          or ignoring (alertname) qlop:alert:kept{alertname="QlopMaintenanceTooLong"}
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: >-
            Guest {{ $labels.guest }} has not worked for 30 minutes, during a {{ $labels.reason }}.
          description: >-
            The task may hang, or may have left its lock. Run `qlop explain {{ $labels.guest }}`,
            and look at the tasks of the guest in PVE.

      - alert: QlopGuestMissing
        expr: >-
          last_over_time(qlop_guest_held{reason="missing"}[10m])
          unless on (instance, guest) qlop_guest_info
          unless on (instance, guest) last_over_time(qlop_guest_deleted_by_hand[10m])
          unless on (job) qlop:job:missing
          or ignoring (alertname) qlop:alert:kept{alertname="QlopGuestMissing"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Guest {{ $labels.guest }} no longer exists.
          description: >-
            Run `qlop explain {{ $labels.guest }}`. This shows who deleted the guest, and the
            command that restores its newest backup.

      - alert: QlopGuestDeleted
        expr: >-
          qlop_guest_deleted_by_hand
          or ignoring (alertname) qlop:alert:kept{alertname="QlopGuestDeleted"}
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A person has stopped and deleted guest {{ $labels.guest }}.
          description: >-
            If that was intended, run `qlop forget {{ $labels.guest }}`. Otherwise run
            `qlop restore {{ $labels.guest }}`. The page has both buttons.

      - alert: QlopGuestNotHealed
        expr: >-
          qlop_guest_held{reason="unhealthy"}
          unless on (instance, guest) (label_replace(qlop_silenced{code="guest"}, "guest", "$1", "subject", "(.+)")
          unless on (instance, guest) ALERTS{alertname="QlopGuestNotHealed", alertstate="firing"})
          or ignoring (alertname) qlop:alert:kept{alertname="QlopGuestNotHealed"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Guest {{ $labels.guest }} does not work, and qlop cannot heal it.
          description: >-
            Run `qlop explain {{ $labels.guest }}` for the failed check. Find the cause, or restart
            the guest with `qlop restart {{ $labels.guest }}`.

      - alert: QlopGuestUnseen
        expr: >-
          qlop_guest_unseen unless on (instance, guest) (qlop_guest_network_lost
          unless on (instance, guest) ALERTS{alertname="QlopGuestUnseen", alertstate="firing"})
          unless on (instance, guest) (label_replace(qlop_silenced{code="guest"}, "guest", "$1", "subject", "(.+)")
          unless on (instance, guest) ALERTS{alertname="QlopGuestUnseen", alertstate="firing"})
          or ignoring (alertname) qlop:alert:kept{alertname="QlopGuestUnseen"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: qlop can't see whether guest {{ $labels.guest }} works.
          description: Open the service yourself, then run `qlop explain {{ $labels.guest }}`.

      - alert: QlopGuestsUnreachable
        expr: >-
          qlop_guests_health{condition="healthy"} == 0
          and ignoring(condition) qlop_guests_health{condition="unknown"} > 2
          unless on (instance) (qlop_silenced{code="no-guest-answers"}
          unless on (instance) ALERTS{alertname="QlopGuestsUnreachable", alertstate="firing"})
          or ignoring (alertname) qlop:alert:kept{alertname="QlopGuestsUnreachable"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No guest answers the health checks of qlop.
          description: >-
            Either all services are down, or qlop has no connection to their network. qlop restarts
            nothing. Open one of the services yourself, then run `qlop status`.

      - alert: QlopNetworkLost
        # This one alert stands for all guests in qlop_guest_network_lost.
        expr: >-
          qlop_problem{code="network-lost"}
          unless on (instance, subject) (qlop_silenced{code="network-lost"}
          unless on (instance, subject) ALERTS{alertname="QlopNetworkLost", alertstate="firing"})
          or ignoring (alertname) qlop:alert:kept{alertname="QlopNetworkLost"}
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: No checked guest in the {{ $labels.subject }} answers.
          description: >-
            Their users may be cut off, or only qlop. Check the switch, the router and the firewall
            of this network. Run `qlop status` for the guests.

      - alert: QlopStorageInactive
        expr: >-
          qlop_storage_inactive
          or ignoring (alertname) qlop:alert:kept{alertname="QlopStorageInactive"}
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.node }} cannot use storage {{ $labels.storage }}.
          description: >-
            Disks and backups on this storage do not work. Run `pvesm status` on {{ $labels.node }}.

      # Usage

      - alert: QlopGuestCpuHigh
        expr: >-
          avg_over_time(qlop_guest_cpu_ratio[5m]) > 0.9
          unless on (instance, guest) qlop_guest_maintenance{reason="backup"}
          or ignoring (alertname) qlop:alert:kept{alertname="QlopGuestCpuHigh"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            Guest {{ $labels.guest }} uses
            {{ with $value }}{{ humanizePercentage . }}{{ else }}most{{ end }} of its CPU.
          description: >-
            Run `top` in the guest. If the load is normal, raise `cpu.cores` in the manifest of
            {{ $labels.service }}.

      - alert: QlopGuestMemoryLow
        # A healthy VM fills its memory with the file cache, so only its page faults count.
        expr: >-
          qlop_guest_memory_used_bytes / qlop_guest_memory_bytes
          and on (instance, guest) (avg_over_time(qlop_guest_page_faults_per_second[5m]) > 100
          or (qlop_guest_memory_used_bytes / qlop_guest_memory_bytes > 0.9
          and on (instance, guest) qlop_guest_info{type="container"}))
          unless on (instance, guest) qlop_guest_maintenance{reason="backup"}
          or ignoring (alertname) qlop:alert:kept{alertname="QlopGuestMemoryLow"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Guest {{ $labels.guest }} is short of memory.
          description: >-
            The guest uses {{ with $value }}{{ humanizePercentage . }}{{ else }}most{{ end }} of its
            memory. Run `free -h` and `top` there. If the load is normal, raise `memory` in the
            manifest of {{ $labels.service }}.

      - alert: QlopGuestDiskFilling
        # The last condition ignores a single jump, such as one large file.
        expr: >-
          qlop_guest_filesystem_used_bytes / qlop_guest_filesystem_size_bytes > 0.6
          and predict_linear(qlop_guest_filesystem_used_bytes[6h], 86400) > qlop_guest_filesystem_size_bytes
          and delta(qlop_guest_filesystem_used_bytes[30m]) > qlop_guest_filesystem_size_bytes / 1000
          or ignoring (alertname) qlop:alert:kept{alertname="QlopGuestDiskFilling"}
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: >-
            File system {{ $labels.mountpoint }} of guest {{ $labels.guest }} will be full within a
            day.
          description: >-
            Run `du -xh -d2` on this path in the guest, and delete old data. Or raise `size` of the
            disk in the manifest of {{ $labels.service }}, and grow the file system.

      - alert: QlopGuestDiskLow
        expr: >-
          last_over_time(qlop_guest_filesystem_used_bytes[10m])
          / last_over_time(qlop_guest_filesystem_size_bytes[10m]) > 0.85
          or ignoring (alertname) qlop:alert:kept{alertname="QlopGuestDiskLow"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: >-
            File system {{ $labels.mountpoint }} of guest {{ $labels.guest }} is
            {{ with $value }}{{ humanizePercentage . }}{{ else }}almost{{ end }} full.
          description: >-
            Run `du -xh -d2` on this path in the guest, and delete old data. Or raise `size` of the
            disk in the manifest of {{ $labels.service }}, and grow the file system.

      - alert: QlopGuestDiskFull
        expr: >-
          last_over_time(qlop_guest_filesystem_used_bytes[10m])
          / last_over_time(qlop_guest_filesystem_size_bytes[10m]) > 0.95
          or ignoring (alertname) qlop:alert:kept{alertname="QlopGuestDiskFull"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: >-
            File system {{ $labels.mountpoint }} of guest {{ $labels.guest }} is
            {{ with $value }}{{ humanizePercentage . }}{{ else }}almost{{ end }} full.
          description: >-
            Programs fail when it is full. Run `du -xh -d2` on this path in the guest, and delete
            old data. Or raise `size` of the disk in the manifest of {{ $labels.service }}, and grow
            the file system.

      - alert: QlopGuestDisksUnknown
        expr: >-
          qlop_guest_agent_up == 0
          unless on (instance, guest) (label_replace(qlop_silenced{code="guest"}, "guest", "$1", "subject", "(.+)")
          unless on (instance, guest) ALERTS{alertname="QlopGuestDisksUnknown", alertstate="firing"})
          or ignoring (alertname) qlop:alert:kept{alertname="QlopGuestDisksUnknown"}
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: The free space in guest {{ $labels.guest }} is unknown.
          description: >-
            There will be no alert if its disks fill up. Run `qlop doctor`: it checks the guest
            agent and the privileges of the API token.

      - alert: QlopNodeCpuHigh
        expr: >-
          avg_over_time(qlop_node_cpu_ratio[5m]) > 0.9
          unless on (instance, node) (qlop_guest_info
          and on (instance, guest) qlop_guest_maintenance{reason="backup"})
          or ignoring (alertname) qlop:alert:kept{alertname="QlopNodeCpuHigh"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: >-
            Node {{ $labels.node }} uses
            {{ with $value }}{{ humanizePercentage . }}{{ else }}most{{ end }} of its CPU.
          description: >-
            Its guests become slow. Run `top` on the node, and move a guest to another node.

      - alert: QlopNodeMemoryLow
        # The used memory includes ZFS's cache. The problem does not.
        expr: >-
          qlop_node_memory_used_bytes / qlop_node_memory_bytes and on (instance, node)
          label_replace(qlop_problem{code="node-memory"} > 0, "node", "$1", "subject", "(.*)")
          or ignoring (alertname) qlop:alert:kept{alertname="QlopNodeMemoryLow"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            Node {{ $labels.node }} uses
            {{ with $value }}{{ humanizePercentage . }}{{ else }}most{{ end }} of its memory.
          description: >-
            Without free memory, the kernel kills a guest. Run `free -h` on the node, and move a
            guest to another node.

      - alert: QlopNodeDiskLow
        expr: >-
          qlop_node_root_used_ratio > 0.9
          or ignoring (alertname) qlop:alert:kept{alertname="QlopNodeDiskLow"}
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: >-
            The root file system of node {{ $labels.node }} is
            {{ with $value }}{{ humanizePercentage . }}{{ else }}almost{{ end }} full.
          description: >-
            PVE stops working when it is full. Run `du -xh -d2 /` on the node, and delete old data.

      - alert: QlopStorageFilling
        expr: >-
          last_over_time(qlop_storage_full_in_seconds[10m]) / 86400 < 30
          or ignoring (alertname) qlop:alert:kept{alertname="QlopStorageFilling"}
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: >-
            Storage {{ $labels.storage }}{{ with $labels.node }} on {{ . }}{{ end }} will be full
            {{ with $value }}in {{ printf "%.0f" . }} days{{ else }}soon{{ end }}.
          description: >-
            This forecast uses the growth of the last week. `qlop explain storage/{{ $labels.storage }}`
            shows what fills it. Delete old snapshots and backups, or add space.

      - alert: QlopStorageFillingFast
        expr: >-
          predict_linear(qlop_storage_used_bytes[1h], 4 * 3600) > qlop_storage_size_bytes
          and delta(qlop_storage_used_bytes[10m]) > qlop_storage_size_bytes / 1000
          unless on (instance) last_over_time(qlop_guest_maintenance{reason="backup"}[10m])
          or ignoring (alertname) qlop:alert:kept{alertname="QlopStorageFillingFast"}
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: >-
            Storage {{ $labels.storage }}{{ with $labels.node }} on {{ . }}{{ end }} will be full
            within four hours.
          description: >-
            Find the guest or task that writes so much. `qlop explain storage/{{ $labels.storage }}`
            shows what fills it. Delete old snapshots and backups, or add space.

      - alert: QlopStorageLow
        expr: >-
          last_over_time(qlop_storage_used_bytes[10m])
          / last_over_time(qlop_storage_size_bytes[10m]) > 0.85
          or ignoring (alertname) qlop:alert:kept{alertname="QlopStorageLow"}
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: >-
            Storage {{ $labels.storage }}{{ with $labels.node }} on {{ . }}{{ end }} is
            {{ with $value }}{{ humanizePercentage . }}{{ else }}almost{{ end }} full.
          description: >-
            `qlop explain storage/{{ $labels.storage }}` shows what fills it. Delete old snapshots
            and backups, or add space.

      - alert: QlopStorageFull
        expr: >-
          last_over_time(qlop_storage_used_bytes[10m])
          / last_over_time(qlop_storage_size_bytes[10m]) > 0.95
          or ignoring (alertname) qlop:alert:kept{alertname="QlopStorageFull"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: >-
            Storage {{ $labels.storage }}{{ with $labels.node }} on {{ . }}{{ end }} is
            {{ with $value }}{{ humanizePercentage . }}{{ else }}almost{{ end }} full.
          description: >-
            Guests stop and backups fail when it is full. `qlop explain storage/{{ $labels.storage }}`
            shows what fills it. Delete old snapshots and backups, or add space.

      # Backups

      # Without `for`: qlop sets this state shortly before the age of the copy passes maxDataLoss.
      - alert: QlopCopyLate
        expr: >-
          qlop_guest_survive_state{state="late"}
          or ignoring (alertname) qlop:alert:kept{alertname="QlopCopyLate"}
        labels: {severity: critical}
        annotations:
          summary: The copy of guest {{ $labels.guest }} on another node is getting too old.
          description: >-
            If its node dies, it may lose more data than maxDataLoss allows. Run `qlop explain
            {{ $labels.guest }}`, and `pvesr status` on its node.

      - alert: QlopSurviveBroken
        expr: >-
          qlop_guest_survive_state{state="broken"}
          or ignoring (alertname) qlop:alert:kept{alertname="QlopSurviveBroken"}
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Guest {{ $labels.guest }} would not survive the death of its node.
          description: Run `qlop explain {{ $labels.guest }}` for the reason and the remedy.

      - alert: QlopSurviveUnknown
        expr: >-
          qlop_guest_survive_state{state="unknown"}
          or ignoring (alertname) qlop:alert:kept{alertname="QlopSurviveUnknown"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: qlop can't check whether guest {{ $labels.guest }} would survive the death of its node.
          description: Run `qlop explain {{ $labels.guest }}` for the reason.

      - alert: QlopSurvivePreparing
        expr: >-
          last_over_time(qlop_guest_survive_state{state="preparing"}[10m])
          or ignoring (alertname) qlop:alert:kept{alertname="QlopSurvivePreparing"}
        for: 12h
        labels: {severity: warning}
        annotations:
          summary: Guest {{ $labels.guest }} is still not ready for the death of its node.
          description: >-
            Its first copy is not complete, or PVE HA does not have it. Run `qlop explain
            {{ $labels.guest }}`.

      - alert: QlopBackupLate
        expr: >-
          qlop_guest_backup_state{state="late"}
          or ignoring (alertname) qlop:alert:kept{alertname="QlopBackupLate"}
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: >-
            The newest backup of guest {{ $labels.guest }} is older than its manifest allows.
          description: >-
            Run `qlop backups`. Then look at the backup tasks of its node in PVE: the storage may be
            full or offline, or the guest may be locked.

      - alert: QlopBackupDamaged
        expr: >-
          qlop_guest_backup_state{state="damaged"}
          or ignoring (alertname) qlop:alert:kept{alertname="QlopBackupDamaged"}
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: The newest backup of guest {{ $labels.guest }} is empty or damaged.
          description: >-
            Run `qlop backups` for details. Make a new backup of the guest in PVE, and check the
            storage.

      - alert: QlopBackupKeyMissing
        expr: >-
          qlop_backup_keys_missing > 0
          or ignoring (alertname) qlop:alert:kept{alertname="QlopBackupKeyMissing"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Backups can't be decrypted, because their storage does not have their key.
          description: >-
            Run `qlop backups` for the storage and the key. Find the old key now, while somebody
            may still have it.

      - alert: QlopBackupMissing
        expr: >-
          last_over_time(qlop_guest_backup_state{state="missing"}[10m])
          or ignoring (alertname) qlop:alert:kept{alertname="QlopBackupMissing"}
        for: 1d
        labels: {severity: critical}
        annotations:
          summary: Guest {{ $labels.guest }} has no backup, although its manifest declares backups.
          description: >-
            Run `qlop status` for the state of its backup job. Then look at the backup tasks of its
            node in PVE.

      - alert: QlopBackupSmall
        expr: >-
          qlop_guest_backup_state{state="small"}
          or ignoring (alertname) qlop:alert:kept{alertname="QlopBackupSmall"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The newest backup of guest {{ $labels.guest }} has less than half of the usual size.
          description: >-
            Run `qlop backups`. Check that its data is complete, and that no disk is excluded from
            backups. Keep the older backups until then.

      - alert: QlopBackupUnknown
        expr: >-
          qlop_guest_backup_state{state="unknown"}
          or ignoring (alertname) qlop:alert:kept{alertname="QlopBackupUnknown"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The storage with the backups of guest {{ $labels.guest }} does not answer.
          description: >-
            Run `qlop backups` for the name of the storage. New backups fail too until it answers.

      - alert: QlopBackupHeld
        expr: >-
          qlop_guest_backup_state{state="held"}
          or ignoring (alertname) qlop:alert:kept{alertname="QlopBackupHeld"}
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The backup job of guest {{ $labels.guest }} is not as its manifest says.
          description: Run `qlop explain backup-job/{{ $labels.service }}` for the reason.

      - alert: QlopBackupStuck
        expr: >-
          qlop_guest_maintenance{reason="backup"}
          or ignoring (alertname) qlop:alert:kept{alertname="QlopBackupStuck"}
        for: 12h
        labels: {severity: warning}
        annotations:
          summary: Guest {{ $labels.guest }} has been locked for a backup for 12 hours.
          description: >-
            Some alerts about this guest are off during a backup. Run `qlop explain
            {{ $labels.guest }}`, and look at the backup task in PVE.

      - alert: QlopRestoreTestFailed
        expr: >-
          qlop_guest_restore_test_failed
          or ignoring (alertname) qlop:alert:kept{alertname="QlopRestoreTestFailed"}
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: The last restore test of guest {{ $labels.guest }} has failed.
          description: >-
            Run `qlop status` for the reason. Check its backups, then run `qlop restore-test
            {{ $labels.guest }}`.

      - alert: QlopLoadTestFailed
        expr: >-
          qlop_load_tests_failed > 0
          or ignoring (alertname) qlop:alert:kept{alertname="QlopLoadTestFailed"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A service has not passed its load test.
          description: >-
            Its changes are held. Run `qlop status` for the service and the reason.

      - alert: QlopDumpTooOld
        expr: >-
          time() - qlop_dump_verified_timestamp_seconds > qlop_dump_max_data_loss_seconds
          or ignoring (alertname) qlop:alert:kept{alertname="QlopDumpTooOld"}
        # A new dump and its test take their time.
        for: 4h
        labels: {severity: critical}
        annotations:
          summary: The newest verified database dump {{ $labels.dump }} is older than maxDataLoss.
          description: >-
            If the database is lost now, more data is lost than its manifest allows. Run `qlop dumps
            {{ $labels.dump }}` for the reason.

      - alert: QlopDumpFailed
        expr: >-
          qlop_dump_failed == 1
          or ignoring (alertname) qlop:alert:kept{alertname="QlopDumpFailed"}
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The last database dump {{ $labels.dump }}, or its test, has failed.
          description: >-
            qlop tries again, up to every four hours. Run `qlop dumps {{ $labels.dump }}` for the
            reason.

      - alert: QlopDumpSmall
        expr: >-
          qlop_dump_small == 1
          or ignoring (alertname) qlop:alert:kept{alertname="QlopDumpSmall"}
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The newest database dump {{ $labels.dump }} is much smaller than the one before.
          description: >-
            Run `qlop dumps {{ $labels.dump }}`, and check the data. If rows were deleted on
            purpose, that command shows how to accept the new size. Otherwise this alert ends after a
            week.

      - alert: QlopDumpSpaceMissing
        expr: >-
          qlop_dump_missing_bytes > 0
          or ignoring (alertname) qlop:alert:kept{alertname="QlopDumpSpaceMissing"}
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The next database dump {{ $labels.dump }} does not fit into its directory.
          description: >-
            Free some space, or keep fewer dumps (`keep` in the manifest). `qlop dumps
            {{ $labels.dump }}` shows how much is missing. qlop never deletes the newest verified
            dump.

      # Gateways

      - alert: QlopGatewayFailing
        expr: >-
          qlop_gateway_working == 0
          unless on (instance, guest) (label_replace(qlop_silenced{code="guest"}, "guest", "$1", "subject", "(.+)")
          unless on (instance, guest) ALERTS{alertname="QlopGatewayFailing", alertstate="firing"})
          or ignoring (alertname) qlop:alert:kept{alertname="QlopGatewayFailing"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The {{ $labels.kind }} in guest {{ $labels.guest }} does not work, or does not report.
          description: Run `qlop status` for the reason.

      - alert: QlopVpnPeerNotRemoved
        expr: >-
          qlop_vpn_unwanted_peers > 0
          or ignoring (alertname) qlop:alert:kept{alertname="QlopVpnPeerNotRemoved"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A removed or expired peer still has access to the VPN {{ $labels.guest }}.
          description: >-
            Run `qlop explain {{ $labels.guest }}`. A freeze or a missing approval may hold the change.

      # Load balancers

      - alert: QlopBalancerHasNoServer
        # Except for a service whose guests are all stopped on purpose: none should run, none is down.
        expr: >-
          haproxy_backend_active_servers{guest!="", proxy!~".*[.].*"} == 0
          unless on (proxy) label_replace(qlop_guest_down == 0
          unless on (instance, service) (qlop_guest_running or qlop_guest_down == 1 or qlop_guest_unseen),
          "proxy", "$1", "service", "(.*)")
          unless ((haproxy_backend_active_servers
          and on (proxy) label_replace(qlop_silenced{code="service"}, "proxy", "$1", "subject", "(.+)")
          or haproxy_backend_active_servers
          and on (guest) label_replace(qlop_silenced{code="guest"}, "guest", "$1", "subject", "(.+)"))
          unless on (guest, proxy) ALERTS{alertname="QlopBalancerHasNoServer", alertstate="firing"})
          or ignoring (alertname) qlop:alert:kept{alertname="QlopBalancerHasNoServer"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No guest of {{ $labels.proxy }} passes the check of {{ $labels.guest }}.
          description: Users probably can't reach the service. Run `qlop status`.

      - alert: QlopRouteHeld
        # Many routes share this alert. Once firing, it ends with the last route, even a silenced one.
        expr: >-
          qlop_objects{kind="route", state="held"} > 0
          unless (qlop_objects{kind="route", state="held"}
          <= on (instance) group_left count by (instance) (qlop_silenced{code="route"})
          unless on (instance) ALERTS{alertname="QlopRouteHeld", alertstate="firing"})
          or ignoring (alertname) qlop:alert:kept{alertname="QlopRouteHeld"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: A load balancer has a problem with a server or a certificate.
          description: Run `qlop status --all`, and read the lines that begin with route.

      # Exporters

      - alert: QlopExporterDown
        expr: >-
          up{guest!=""} == 0 and on (guest) qlop_guest_running == 1
          unless on (guest) qlop_guest_maintenance
          unless (up and on (guest) label_replace(qlop_silenced{code="guest"}, "guest", "$1", "subject", "(.+)")
          unless on (job, instance) ALERTS{alertname="QlopExporterDown", alertstate="firing"})
          or ignoring (alertname) qlop:alert:kept{alertname="QlopExporterDown"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The exporter at {{ $labels.instance }} in guest {{ $labels.guest }} does not answer.
          description: >-
            Check the exporter and the firewall of the guest, or correct `exporters` in the manifest
            of {{ $labels.service }}.

      - alert: QlopExportersNotScraped
        expr: >-
          qlop_scrape_targets > 0 unless on (job) (qlop_guest_info and on (guest) up{guest!=""})
          or ignoring (alertname) qlop:alert:kept{alertname="QlopExportersNotScraped"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Prometheus does not scrape the exporters in the manifests.
          description: >-
            Add the job qlop-guests to prometheus.yml. If qlop has tokens, the job needs one too.
            The log has the reason: `journalctl -u prometheus`.
