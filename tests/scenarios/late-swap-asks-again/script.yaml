base: web
script:
  - {at: 5, hand: POST /nodes/pve1/vzdump vmid=10000 storage=nas mode=snapshot}
  - {at: 100, order: freeze all 2h}
  - {at: 120, order: restore web=nas:backup/vzdump-qemu-10000-2026_03_02-08_00_05.vma 24h}
  - {at: 7600, order: approve web 1h}
until: 7700
transcript: short
slow: two hours with a cycle every 30 seconds
expect: {ready: 1, sent: {"*/10000/status/shutdown": 1, "*/10001/status/start": 1}}
