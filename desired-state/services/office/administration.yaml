# Services of the administration. They run on pve2 if it has enough space.

# Asset management.
apiVersion: qlop/v1
kind: Service
metadata:
  name: assets
  labels: {system: office}
spec:
  profiles: [debian-vm, back-office, nightly-backup]
  description: Asset management
  memory: 2GiB
  networks:
    - {slot: net0, bridge: vmbr0, vlan: 40, address: 10.10.40.11/24, gateway: 10.10.40.1}
  placement: {preferred: [pve2]}
---
# Documents of the legal department: a container with a separate volume for the files.
apiVersion: qlop/v1
kind: Service
metadata:
  name: documents
  labels: {system: office}
spec:
  profiles: [debian-container, back-office, nightly-backup]
  description: Document and legal archive
  memory: 2GiB
  mountPoints:
    - slot: mp0
      path: /srv/documents
      storage: local-lvm
      size: 60GiB
      backup: true
  networks:
    - {slot: net0, bridge: vmbr0, vlan: 40, address: 10.10.40.12/24, gateway: 10.10.40.1}
  placement: {preferred: [pve2]}
---
# SPK: decision support.
apiVersion: qlop/v1
kind: Service
metadata:
  name: spk
  labels: {system: office}
spec:
  profiles: [debian-vm, back-office, nightly-backup]
  description: SPK, decision support
  memory: 2GiB
  networks:
    - {slot: net0, bridge: vmbr0, vlan: 40, address: 10.10.40.13/24, gateway: 10.10.40.1}
  placement: {preferred: [pve2]}
  # qlop takes this snapshot once, and keeps it while it is in this list.
  snapshots: {keep: [accepted]}
