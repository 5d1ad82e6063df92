base: web
script:
  - {at: 20, hand: "PUT /nodes/pve1/qemu/10000/config delete=net0"}
  - {at: 60, order: approve web 1h}
until: converged
expect: {ready: 1, sent: {"*": 2, "PUT */config": 1, "POST */reboot": 1}}
