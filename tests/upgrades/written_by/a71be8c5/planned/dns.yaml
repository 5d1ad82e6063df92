apiVersion: qlop/v1
kind: Service
metadata: {name: dns}
spec:
  type: container
  source: {archive: "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"}
  memory: 1GiB
  rootfs: {storage: local-lvm, size: 4GiB}
  mountPoints: [{path: /srv/zones, storage: local-lvm, size: 1GiB, backup: true}]
  container: {unprivileged: true, features: {nesting: true}}
  networks: [{bridge: vmbr0, address: 192.0.2.2/24, gateway: 192.0.2.1}]
