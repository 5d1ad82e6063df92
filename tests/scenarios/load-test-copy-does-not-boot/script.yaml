base: web
slow: half an hour for the boot
script:
  - {at: 5, hand: POST /nodes/pve2/vzdump vmid=10000 storage=nas mode=snapshot}
  - {at: 100, replace: {web.yaml: ["memory: 2GiB", "memory: 1GiB\n  loadTest: {duration: 30s}"]}}
  - {at: 175, sim: guest 9900 hang}
until: 2000
expect: {held: {web: load-test-failed}, sent: {"* */10000/*": 0, "DELETE *": 2}}
