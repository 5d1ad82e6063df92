base: web
script:
  - {at: 5, hand: POST /nodes/pve1/qemu vmid=10001 name=ledger memory=512 scsi0=nas:1}
  - {at: 10, sim: backup 10000 pbs age=2}
  - {at: 10, sim: backup 10000 pbs age=1}
  - {at: 10, sim: backup 10001 pbs}
  - {at: 20, hand: DELETE /nodes/pve1/qemu/10001}
  - {at: 30, sim: pbs pbs list 12}
  - {at: 30, sim: storage nas list 12}
  - at: 100
    write:
      queue.yaml: |
        apiVersion: qlop/v1
        kind: Service
        metadata: {name: queue}
        spec:
          type: vm
          source: {image: "local:import/debian-12-genericcloud-amd64.qcow2"}
          memory: 1GiB
          disks:
            - {slot: scsi0, storage: local-lvm, size: 8GiB}
until: converged
limit: 300
expect: {ready: 2, sent: {"* /nodes/*/qemu/10001/*": 0, "POST /nodes/*/qemu/10002/status/start": 1}}
