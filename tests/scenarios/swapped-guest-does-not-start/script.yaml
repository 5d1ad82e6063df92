base: web
script:
  - {at: 5, hand: POST /nodes/pve1/vzdump vmid=10000 storage=nas mode=snapshot}
  - {at: 100, sim: fault task-fails task=qmstart seconds=0.5 times=2}
  - {at: 120, order: restore web=nas:backup/vzdump-qemu-10000-2026_03_02-08_00_05.vma 1h}
  - {at: 155, order: undo-restore web 1h}
until: 300
expect: {ready: 1}
