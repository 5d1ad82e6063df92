base: web
node_ssh: true
slow: several migrations
script:
  - {at: 5, hand: "POST /cluster/ha/groups group=licence nodes=pve1 restricted=1"}
  - {at: 6, hand: "POST /cluster/ha/resources sid=vm:501"}
  - {at: 6, hand: "POST /cluster/ha/resources sid=vm:502 group=licence"}
  - {at: 60, order: drain pve1 1m}
  - {at: 200, hand: "PUT /cluster/ha/groups/licence nodes=pve1:2,pve3"}
  - {at: 320, order: undrain pve1 1m}
until: converged
expect: {ready: 2, sent: {"*": 0}}
