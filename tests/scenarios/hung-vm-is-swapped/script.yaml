base: web
script:
  - {at: 5, hand: POST /nodes/pve1/vzdump vmid=10000 storage=nas mode=snapshot}
  - {at: 60, sim: guest 10000 hang}
  - {at: 120, order: restore web=nas:backup/vzdump-qemu-10000-2026_03_02-08_00_05.vma 1h}
  - {at: 500, order: approve web 1h}
until: 620
transcript: short
expect: {ready: 1, sent: {"*/10000/status/shutdown": 2, "*/10001/status/start": 1}}
