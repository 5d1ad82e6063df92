base: own-ha
start: empty
slow: replication and PVE HA take their time
script:
  - {at: 150, order: approve ha/vm:10000 1h}
  - {at: 200, hand: POST /nodes/pve1/vzdump vmid=10000 storage=nas mode=snapshot}
  - {at: 300, kill_when: shutdown sent}
  - {at: 300, order: restore db=nas:backup/vzdump-qemu-10000-2026_03_02-08_03_20.vma 1h}
  - {at: 600, qlop: start}
until: 1200
expect: {ready: 1, sent: {"POST */shutdown": 1, "POST */start": 2}}
