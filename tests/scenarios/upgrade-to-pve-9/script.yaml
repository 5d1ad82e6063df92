base: surviving
start: empty
grants: [REPLICATION_BEFORE_9]
script:
  - {at: 150, order: approve ha/vm:10000 1h}
  - {at: 300, sim: node pve3 upgrade}
  - {at: 360, sim: node pve1 upgrade}
  - {at: 420, sim: node pve2 upgrade}
  - {at: 480, hand: PUT /access/roles/QlopReplication privs=VM.Replicate append=1}
  - {at: 600, replace: {db.yaml: ["size: 8GiB}", "size: 8GiB}\n    - {slot: scsi1, storage: tank, size: 100GiB}"]}}
  - {at: 612, sim: node pve1 down}
  - {at: 900, sim: node pve1 up}
until: 1100
slow: eighteen minutes of replication
transcript: short
expect: {ready: 1}
