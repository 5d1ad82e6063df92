base: web
slow: several migrations
script:
  - {at: 5, hand: "POST /cluster/replication id=501-0 type=local target=pve3 schedule=*/1"}
  - {at: 5, hand: "POST /cluster/replication id=502-0 type=local target=pve3 schedule=*/1"}
  - {at: 6, hand: "POST /nodes/pve1/qemu/501/snapshot snapname=before"}
  - {at: 200, sim: storage tank fill 55%}
  - {at: 230, order: drain pve1 1m}
  - {at: 300, hand: "POST /cluster/replication id=502-1 type=local target=pve2"}
  - {at: 480, order: undrain pve1 1m}
until: converged
expect: {ready: 2, sent: {"POST */migrate": 4, "*": 4}}
