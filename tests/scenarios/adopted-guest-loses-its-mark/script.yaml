start: as-it-is
script:
  - {at: 1, hand: POST /nodes/pve1/qemu/9000/clone newid=500 name=web full=1}
  - {at: 55, hand: PUT /nodes/pve1/qemu/500/config memory=1024}
  - {at: 60, hand: POST /nodes/pve1/qemu/500/status/start}
  - {at: 90, hand: POST /nodes/pve1/vzdump vmid=500 storage=nas mode=snapshot}
  - {at: 150, order: adopt web 1m}
  - {at: 240, order: suspend web 1m}
  - {at: 245, hand: POST /nodes/pve1/qemu/500/status/stop}
  - {at: 255, hand: POST /nodes/pve1/qemu vmid=500 force=1 archive=nas:backup/vzdump-qemu-500-2026_03_02-08_01_30.vma}
  - {at: 420, order: claim web=500 1h}
until: 480
transcript: short
expect: {ready: 1, sent: {"*/500/config": 2, "*/500/status/start": 1}}
