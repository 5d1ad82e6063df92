apiVersion: qlop/v1
kind: Cluster
metadata: {name: clinic}
spec:
  nodes: [pve1, pve2, pve3]
  storages: [local, local-lvm, nas]
  vmidRange: 10000-10999
---
apiVersion: qlop/v1
kind: Service
metadata: {name: router}
spec:
  type: vm
  source:
    image:
      url: https://files.example/router/router-1.img.xz
      checksum: abababababababababababababababababababababababababababababababab
  memory: 1GiB
  disks: [{slot: scsi0, size: 8GiB, storage: local-lvm}]
---
apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: vm
  source: {clone: {template: debian-12-cloud, storage: local-lvm}}
  memory: 2GiB
  networks:
    - {bridge: vmbr0, vlan: 20, address: 10.0.20.11/24, gateway: 10.0.20.1}
  cloudInit:
    user: admin
    password: {secret: admin}
    userData: |
      #cloud-config
      packages: [qemu-guest-agent]
  agent: true
  files:
    - {path: /etc/app.conf, content: "port 8080\n"}
  health:
    - http: {port: 8080, path: /healthz}
  publish: {port: 8080, host: web.example, tls: {acme: true}}
  windows: [{name: early, cron: "0 8 * * *", duration: 1h}]
  loadTest: {production: true, runner: k6, port: 8080, duration: 20s}
---
apiVersion: qlop/v1
kind: Service
metadata: {name: k6}
spec:
  type: vm
  source: {clone: {template: debian-12-cloud}}
  memory: 1GiB
  agent: true
---
apiVersion: qlop/v1
kind: Service
metadata: {name: wiki}
spec:
  type: vm
  source: {clone: {template: debian-13}}
  memory: 1GiB
  networks: [{bridge: vmbr0, address: dhcp}]
  cloudInit: {user: admin}
---
apiVersion: qlop/v1
kind: LoadBalancer
metadata: {name: lb}
spec:
  acme: {email: it@hospital.example, acceptTerms: true}
  guest:
    type: vm
    source: {clone: {template: debian-12-cloud}}
    memory: 1GiB
    agent: true
    networks:
      - {bridge: vmbr0, vlan: 20, address: 10.0.20.31/24, gateway: 10.0.20.1}
    cloudInit: {user: admin}
