# VM 100 (Mail.Example), as it was found on pve2. To adopt it, which changes nothing
#   else of it: qlop adopt mail-example
apiVersion: qlop/v1
kind: Service
metadata:
  name: mail-example
spec:
  type: vm
  source: {existing: true}
  vmid: 100
  guestName: Mail.Example
  cpu:
    cores: 2
  memory: 1GiB
  disks:
    - slot: scsi0
      storage: local-lvm
      size: 4GiB
  networks:
    - mac: BC:24:11:94:0B:D5
      bridge: vmbr0
  dns:
    servers: []
    search: []
  agent: false
  bootOrder: [scsi0, net0]
  onBoot: false
  tags: [prod]
  description: Mail of the wards.
