start: as-it-is
script:
  - {at: 1, hand: POST /nodes/pve1/qemu/9000/clone newid=500 name=web full=1}
  - {at: 55, hand: PUT /nodes/pve1/qemu/500/config memory=1024}
  - {at: 60, hand: POST /nodes/pve1/qemu/500/status/start}
  - {at: 70, hand: POST /cluster/backup id=nightly schedule=01:00 storage=nas vmid=500 prune-backups=keep-last=2}
  - {at: 90, hand: POST /nodes/pve1/vzdump vmid=500 storage=nas mode=snapshot}
  - {at: 150, order: adopt web 1m}
  - {at: 200, order: restore web=nas:backup/vzdump-qemu-500-2026_03_02-08_01_30.vma 1h}
  - {at: 400, hand: PUT /cluster/backup/nightly vmid=10000}
  - {at: 410, hand: POST /nodes/pve1/vzdump vmid=10000 storage=nas mode=snapshot}
until: 660
transcript: short
expect: {ready: 1, sent: {"PUT */content/*": 2, "* /cluster/backup*": 0}}
