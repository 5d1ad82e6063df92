apiVersion: qlop/v1
kind: Service
metadata: {name: db}
spec:
  profiles: [debian]
  memory: 3GiB
  balloon: 0B
  disks:
    - {slot: scsi0, size: 4GiB}
    - {slot: scsi1, storage: local-lvm, size: 8GiB, cache: none}
  protection: true
  snapshots: {keep: [accepted]}
  health: [{agent: true, interval: 1s, timeout: 1s, startPeriod: 8s, failures: 1}]
  rollback: {mode: auto, watch: 10s}
  backup: {schedule: "02:30", storage: nas, keep: {daily: 7}}
