# Every Sunday the backups of the patient records are restored and checked.
apiVersion: qlop/v1
kind: RestoreTest
metadata:
  name: weekly
spec:
  services: [simrs-db, simrs]
  schedule: "sun 04:00"
  maxRestoreTime: 1h
  maxDataLoss: 24h
  # With a tcp or http check in both services, add bad-change.
  measure: [reboot]
