base: web
script:
  - {at: 5, hand: POST /nodes/pve1/qemu/10000/snapshot snapname=before}
  - {at: 20, order: drain pve1 1m}
  - {at: 60, order: approve web 1h}
  - {at: 62, sim: "fault 595 route='POST */migrate' times=all"}
until: 200
expect: {held: {web: approval}, sent: {"*/shutdown": 1, "POST /nodes/pve1/*/start": 1}}
