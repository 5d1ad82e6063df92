base: web
node_ssh: true
slow: several migrations
script:
  - {at: 5, hand: "POST /cluster/ha/resources sid=vm:501"}
  - {at: 5, hand: "POST /cluster/ha/resources sid=vm:502"}
  - {at: 5, hand: "POST /cluster/ha/resources sid=vm:503 state=stopped"}
  - {at: 6, hand: "POST /cluster/ha/rules rule=licence type=node-affinity resources=vm:502 nodes=pve1 strict=1"}
  - {at: 60, order: drain pve1 1m}
  - {at: 300, hand: "PUT /cluster/ha/rules/licence type=node-affinity delete=strict"}
  - {at: 450, order: undrain pve1 1m}
until: converged
expect: {ready: 4, sent: {"POST */503/migrate": 2, "*": 4}}
