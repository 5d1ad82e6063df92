apiVersion: qlop/v1
kind: Cluster
metadata: {name: hospital}
spec:
  nodes: [pve1, pve2, pve3]
  vmidRange: 10000-10099
  interval: 2s
  networks:
    - {name: qlop, addresses: [10.10.10.10]}
    - {name: wards, addresses: [10.0.30.0/24]}
  policy:
    backoff: {first: 1s, max: 5s}
    fuse: {guests: 10}
    prune: {services: {retired: stop}}
    windows: [{name: night, cron: "0 20 * * *", duration: 2h}]
  defaults: {onBoot: true, update: {readyAfter: 1s}, changes: {byHand: ask}}
---
apiVersion: qlop/v1
kind: LoadBalancer
metadata: {name: lb}
spec:
  address: 10.0.20.100/24
  guest:
    replicas: 2
    source: {clone: {template: debian-12-cloud, storage: nas}}
    memory: 1GiB
    networks: [{bridge: vmbr0, address: "10.0.20.10{index}/24", gateway: 10.0.20.1}]
    cloudInit: {user: admin}
---
apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  memory: 512MiB
  type: vm
  source: {clone: {template: debian-12-cloud, storage: nas}}
  cloudInit: {user: admin}
  agent: true
  publish: {port: 8080, host: web.example}
  health: [{http: {port: 8080, path: /healthz}}]
  networks: [{bridge: vmbr0, firewall: true, address: 10.0.20.10/24, gateway: 10.0.20.1}]
---
apiVersion: qlop/v1
kind: Service
metadata: {name: db}
spec:
  memory: 512MiB
  type: vm
  source: {clone: {template: debian-12-cloud, storage: nas}}
  cloudInit: {user: admin}
  agent: true
  backup: {schedule: "20:30", storage: nas, keep: {daily: 7}}
  survive: {maxDataLoss: 5m}
  allowFrom: [wards]
  access: {mode: enforce}
  networks: [{bridge: vmbr0, firewall: true, address: 10.0.20.11/24, gateway: 10.0.20.1}]
---
apiVersion: qlop/v1
kind: Service
metadata: {name: files}
spec:
  memory: 512MiB
  type: container
  source: {archive: 'local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst'}
  rootfs: {storage: local-lvm, size: 1GiB}
  backup: {schedule: "20:30", storage: nas, keep: {daily: 7}}
  networks: [{bridge: vmbr0, firewall: true, address: 10.0.20.12/24, gateway: 10.0.20.1}]
---
apiVersion: qlop/v1
kind: Service
metadata: {name: tonight}
spec:
  memory: 1GiB
  type: vm
  source: {clone: {template: debian-12-cloud, storage: nas}}
  cloudInit: {user: admin}
  agent: true
  networks: [{bridge: vmbr0, firewall: true, address: 10.0.20.13/24, gateway: 10.0.20.1}]
---
apiVersion: qlop/v1
kind: Service
metadata: {name: asking}
spec:
  memory: 1GiB
  type: vm
  source: {clone: {template: debian-12-cloud, storage: nas}}
  cloudInit: {user: admin}
  agent: true
  networks: [{bridge: vmbr0, firewall: true, address: 10.0.20.14/24, gateway: 10.0.20.1}]
---
apiVersion: qlop/v1
kind: Service
metadata: {name: refused}
spec:
  memory: 1GiB
  type: vm
  source: {clone: {template: debian-12-cloud, storage: nas}}
  cloudInit: {user: admin}
  agent: true
  networks: [{bridge: vmbr0, firewall: true, address: 10.0.20.15/24, gateway: 10.0.20.1}]
---
apiVersion: qlop/v1
kind: Service
metadata: {name: edited}
spec:
  memory: 512MiB
  type: vm
  source: {clone: {template: debian-12-cloud, storage: nas}}
  cloudInit: {user: admin}
  agent: true
  networks: [{bridge: vmbr0, firewall: true, address: 10.0.20.16/24, gateway: 10.0.20.1}]
---
apiVersion: qlop/v1
kind: Service
metadata: {name: tagged}
spec:
  memory: 512MiB
  type: vm
  source: {clone: {template: debian-12-cloud, storage: nas}}
  cloudInit: {user: admin}
  agent: true
  tags: [ward]
  networks: [{bridge: vmbr0, firewall: true, address: 10.0.20.17/24, gateway: 10.0.20.1}]
---
apiVersion: qlop/v1
kind: Service
metadata: {name: dns}
spec:
  memory: 512MiB
  type: container
  source: {archive: 'local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst'}
  rootfs: {storage: local-lvm, size: 1GiB}
  networks: [{bridge: vmbr0, firewall: true, address: 10.0.20.18/24, gateway: 10.0.20.1}]
---
apiVersion: qlop/v1
kind: Service
metadata: {name: stopped}
spec:
  memory: 512MiB
  type: vm
  source: {clone: {template: debian-12-cloud, storage: nas}}
  cloudInit: {user: admin}
  agent: true
  networks: [{bridge: vmbr0, firewall: true, address: 10.0.20.19/24, gateway: 10.0.20.1}]
---
apiVersion: qlop/v1
kind: Service
metadata: {name: missing}
spec:
  memory: 512MiB
  type: vm
  source: {clone: {template: debian-12-cloud, storage: nas}}
  cloudInit: {user: admin}
  agent: true
  backup: {schedule: "20:30", storage: nas, keep: {daily: 7}}
  networks: [{bridge: vmbr0, firewall: true, address: 10.0.20.20/24, gateway: 10.0.20.1}]
---
apiVersion: qlop/v1
kind: Service
metadata: {name: grown}
spec:
  memory: 512MiB
  type: vm
  source: {clone: {template: debian-12-cloud, storage: nas}}
  disks: [{slot: scsi0, size: 8GiB}]
  cloudInit: {user: admin}
  agent: true
  networks: [{bridge: vmbr0, firewall: true, address: 10.0.20.23/24, gateway: 10.0.20.1}]
---
apiVersion: qlop/v1
kind: Service
metadata: {name: untagged}
spec:
  memory: 512MiB
  type: vm
  source: {clone: {template: debian-12-cloud, storage: nas}}
  cloudInit: {user: admin}
  agent: true
  networks: [{bridge: vmbr0, firewall: true, address: 10.0.20.24/24, gateway: 10.0.20.1}]
