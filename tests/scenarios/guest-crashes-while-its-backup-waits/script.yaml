base: web
script:
  - {at: 5, hand: POST /nodes/pve1/vzdump vmid=9000 storage=nas bwlimit=100}
  - {at: 10, hand: POST /nodes/pve1/vzdump vmid=10000 storage=nas}
  - {at: 60, sim: guest 10000 crash}
until: 180
expect: {sent: {"POST /nodes/pve1/qemu/10000/status/start": 1}}
