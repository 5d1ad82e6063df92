# The database of SIMRS, the most important guest of the hospital.
apiVersion: qlop/v1
kind: Service
metadata:
  name: simrs-db
  labels: {system: simrs, tier: database}
  # For the handbook (`qlop handbook`).
  annotations:
    purpose: Medical records of SIMRS
    owner: Head of IT
    access: Doctors and nurses through SIMRS; two database administrators
    runbook: |
      1. Tell the wards to use the paper forms.
      2. Call the head of IT before you restart the database.
spec:
  profiles: [debian-vm, nightly-backup]
  description: SIMRS database. Never reboot it without asking the head of IT.
  source: {clone: {storage: local-zfs}}
  # If its node dies, the database starts on another node from a recent copy: docs/nodes.md#survive-a-dead-node.
  survive: {maxDataLoss: 5m}
  cpu: {cores: 4}
  memory: 12GiB
  # No ballooning: the database always keeps its memory.
  balloon: 0B
  disks:
    - {slot: scsi0, size: 16GiB, discard: true, ssd: true, iothread: true}
    # A second disk for the data. It is created empty.
    - slot: scsi1
      storage: local-zfs
      size: 80GiB
      cache: none
      discard: true
      ssd: true
      iothread: true
  networks:
    - {slot: net0, bridge: vmbr0, vlan: 30, firewall: true, address: 10.10.30.11/24, gateway: 10.10.30.1}
  allowFrom:
    - {source: simrs, ports: [3306]}
    - {source: it, ports: [22]}
  # Other clients still pass, and `qlop access simrs-db` lists them. The example installs no
  # database, so the probes use the port of SSH.
  access: {mode: report, probePorts: [22]}
  tags: [patient-data]
  health: [{agent: true}]
  # `disks: true` would also roll back the disks, and lose data written since the change.
  rollback: {mode: auto, disks: false}
  startup: {order: 10, upDelay: 30s, downDelay: 2m}
  placement:
    preferred: [pve1, pve2]
  protection: true
  # The database may need minutes to write its data. It is never stopped by force.
  shutdown: {timeout: 10m, thenStop: false}
  changes:
    # Changes that need a reboot wait for an approval. This is also the default.
    impact: {reboot: ask}
    # Memory is never changed without an approval. The backup system manages the tags.
    fields: {memory: ask, tags: ignore}
