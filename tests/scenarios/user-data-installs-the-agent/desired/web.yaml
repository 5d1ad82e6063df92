apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: vm
  source:
    image:
      url: https://files.example/debian/debian.qcow2
      checksum: https://files.example/debian/SHA256SUMS
  memory: 1GiB
  disks: [{slot: scsi0, size: 8GiB, storage: nas}]
  networks: [{bridge: vmbr0, address: dhcp}]
  placement: {preferred: [pve1]}
  agent: true
  health: [{agent: true}]
  cloudInit:
    user: admin
    userData: |
      #cloud-config
      packages: [qemu-guest-agent]
      runcmd: [systemctl start qemu-guest-agent]
