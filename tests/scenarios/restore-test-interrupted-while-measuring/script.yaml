base: web
script:
  - {at: 5, hand: POST /nodes/pve2/vzdump vmid=10000 storage=nas mode=snapshot}
  - {at: 500, kill_when: reboot sent}
  - {at: 500, kill_when: configure sent}
  - {at: 700, qlop: start}
  - {at: 900, qlop: start}
until: 1400
expect: {sent: {"POST */status/reboot": 1}}
