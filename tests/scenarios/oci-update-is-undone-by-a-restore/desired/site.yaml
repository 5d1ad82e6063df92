apiVersion: qlop/v1
kind: Cluster
metadata: {name: hospital}
spec: {nodes: [pve1, pve2, pve3], vmidRange: 10000-10099}
---
apiVersion: qlop/v1
kind: Service
metadata: {name: db}
spec:
  type: container
  source: {archive: {url: "docker://docker.io/library/postgres:17.5"}}
  memory: 1GiB
  onBoot: true
  rootfs: {storage: local-lvm, size: 2GiB}
  mountPoints: [{path: /data, storage: local-lvm, size: 8GiB, persistent: true, backup: true}]
  networks: [{bridge: vmbr0, address: 10.0.20.14/24, gateway: 10.0.20.1}]
  container:
    env: {PGDATA: /data/pg, POSTGRES_PASSWORD: {localSecret: db}, TZ: UTC}
    entrypoint: [docker-entrypoint.sh, postgres, -N, 200]
  changes: {impact: {reboot: do, downtime: do}}
