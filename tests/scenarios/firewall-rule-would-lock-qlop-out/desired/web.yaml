apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: vm
  source: {clone: {template: debian-12-cloud, storage: nas}}
  cpu: {cores: 2}
  memory: 2GiB
  scsiController: virtio-scsi-single
  disks:
    - {slot: scsi0, size: 8GiB}
  networks:
    - {bridge: vmbr0, vlan: 20, firewall: true, address: 10.0.20.11/24, gateway: 10.0.20.1}
  cloudInit:
    user: admin
    sshKeys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOUQSN2lFGLYMcyV0Z/6r1oSGt4RLTyxfXh1hKckkCQ8 it@clinic
  agent: true
  onBoot: true
  tags: [web]
  description: The web server.
