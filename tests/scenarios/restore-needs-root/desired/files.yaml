apiVersion: qlop/v1
kind: Service
metadata: {name: files}
spec:
  type: container
  vmid: 10100
  source: {archive: "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"}
  memory: 1GiB
  rootfs: {storage: local-lvm, size: 8GiB}
  mountPoints:
    - {slot: mp0, path: /data, storage: tank, size: 600GiB, backup: true}
  networks:
    - {bridge: vmbr0, vlan: 20, address: 10.0.20.12/24, gateway: 10.0.20.1}
  container: {unprivileged: true}
  placement: {preferred: [pve2]}
