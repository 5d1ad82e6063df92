base: web
node_ssh: true
slow: several migrations
script:
  - {at: 5, hand: "POST /cluster/replication id=501-0 type=local target=pve3 schedule=*/1"}
  - {at: 6, hand: "POST /cluster/ha/resources sid=vm:501"}
  - {at: 100, order: drain pve1 1m}
  - {at: 200, hand: "POST /cluster/ha/resources/vm:501/migrate node=pve3"}
  - {at: 300, order: undrain pve1 1m}
until: converged
expect: {ready: 1, sent: {"*": 0}}
