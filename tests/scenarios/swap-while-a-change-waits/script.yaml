base: web
script:
  - {at: 5, hand: POST /nodes/pve1/vzdump vmid=10000 storage=nas mode=snapshot}
  - {at: 60, replace: {web.yaml: ["vlan: 20", "vlan: 30"]}}
  - {at: 120, order: restore web=nas:backup/vzdump-qemu-10000-2026_03_02-08_00_05.vma 1h}
until: 300
expect: {ready: 0, sent: {"POST */10001/status/start": 1}}
