apiVersion: qlop/v1
kind: Service
metadata: {name: db}
spec:
  type: vm
  source: {image: "local:import/debian-12-genericcloud-amd64.qcow2"}
  cpu: {cores: 2}
  memory: 2GiB
  scsiController: virtio-scsi-single
  disks:
    - {slot: scsi0, storage: tank, size: 8GiB}
  networks:
    - {bridge: vmbr0}
  placement: {preferred: [pve1]}
  survive: {maxDataLoss: 5m}
