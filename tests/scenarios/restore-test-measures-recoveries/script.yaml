base: web
script:
  - {at: 5, hand: POST /nodes/pve2/vzdump vmid=10000 storage=nas mode=snapshot}
until: 1000
expect: {sent: {"POST */status/reboot": 1}}
