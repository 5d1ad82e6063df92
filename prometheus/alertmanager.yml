# A complete configuration for Alertmanager. Replace the mail server and the three addresses.
global:
  smtp_smarthost: mail.example.org:587
  smtp_from: qlop@example.org
  # smtp_auth_username: qlop
  # smtp_auth_password_file: /etc/prometheus/smtp-password

route:
  # Warnings go to the team, and are repeated once a day.
  receiver: team
  # If a node fails, one message lists all of its guests.
  group_by: [alertname]
  group_wait: 30s
  group_interval: 5m
  repeat_interval: 24h
  routes:
    - matchers: ['severity="critical"']
      receiver: on-call
      repeat_interval: 2h

receivers:
  - name: team
    email_configs:
      - to: it@example.org
        send_resolved: true
        headers: &headers
          Subject: >-
            [{{ if eq .Status "firing" }}{{ .CommonLabels.severity }}{{ else }}resolved{{ end }}]
            {{ or .CommonAnnotations.summary (printf "%s: %d alerts" .GroupLabels.alertname (len .Alerts)) }}
  - name: on-call
    email_configs:
      - to: on-call@example.org
        send_resolved: true
        headers: *headers

# Send the cause, and not its consequences.
inhibit_rules:
  - source_matchers: ['alertname=~"QlopNotRunning|QlopNoQuorum"']
    target_matchers: ['alertname="QlopClusterNotSeen"']
    equal: [job]
  - source_matchers: ['alertname=~"QlopNoQuorum|QlopClusterNotSeen|QlopJournalFailing"']
    target_matchers: ['alertname=~"QlopStalled|QlopEndpointDown|QlopGuestsNotReady"']
    equal: [job]
  - source_matchers: ['alertname="QlopGuestMissing"']
    target_matchers: ['alertname="QlopGuestDown"']
    equal: [job, guest]
  - source_matchers: ['alertname=~"QlopGuestDown|QlopMaintenanceTooLong"']
    target_matchers: ['alertname=~"QlopGuestsNotReady|QlopExporterDown|QlopGuestDisksUnknown"']
    equal: [guest]
  - source_matchers: ['alertname="QlopGuestDiskFull"']
    target_matchers: ['alertname=~"QlopGuestDiskLow|QlopGuestDiskFilling"']
    equal: [job, guest, mountpoint]
  - source_matchers: ['alertname="QlopStorageFull"']
    target_matchers: ['alertname=~"QlopStorageLow|QlopStorageFilling|QlopStorageFillingFast"']
    equal: [job, storage, node]
