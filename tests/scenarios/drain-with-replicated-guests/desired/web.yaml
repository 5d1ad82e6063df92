apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: vm
  source: {image: "local:import/debian-12-genericcloud-amd64.qcow2"}
  memory: 2GiB
  disks:
    - {slot: scsi0, storage: tank, size: 450GiB}
  placement: {preferred: [pve1]}
  vmid: 501
