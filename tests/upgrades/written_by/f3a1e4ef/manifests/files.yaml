apiVersion: qlop/v1
kind: Service
metadata: {name: files}
spec:
  type: container
  source: {archive: "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"}
  memory: 512MiB
  rootfs: {storage: local-lvm, size: 1GiB}
  networks:
    - {bridge: vmbr0, vlan: 20, address: 192.0.2.16/24}
    - {bridge: vmbr0, vlan: 40}
  mountPoints:
    - {path: /srv/a, storage: local-lvm, size: 1GiB}
    - {path: /srv/b, storage: local-lvm, size: 1GiB}
  container: {features: {nesting: true}}
