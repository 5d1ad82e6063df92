apiVersion: qlop/v1
kind: Service
metadata: {name: kiosk}
spec:
  type: vm
  source: {empty: true}
  memory: 1GiB
  machine: q35
  bios: ovmf
  efiDisk: {storage: nas, type: 4m}
  disks: [{slot: scsi0, storage: nas, format: qcow2, size: 2GiB}]
  power: stopped
