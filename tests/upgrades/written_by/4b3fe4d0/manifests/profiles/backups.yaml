# Backups and snapshots. To use them, add the profile to a service: `profiles: [debian-vm, nightly-backup]`.

# A backup every night. PVE keeps one for each of the last 7 days, 4 weeks and 12 months.
apiVersion: qlop/v1
kind: Profile
metadata:
  name: nightly-backup
spec:
  backup:
    schedule: "02:30"
    storage: nas
    keep: {daily: 7, weekly: 4, monthly: 12}
    # If the newest backup is older, there is an alert.
    maxDataLoss: 26h
---
# A snapshot every hour, to undo a mistake of today. A snapshot does not replace a backup.
apiVersion: qlop/v1
kind: Profile
metadata:
  name: hourly-snapshots
spec:
  snapshots:
    schedule: hourly
    retain: {hourly: 12, daily: 3}
