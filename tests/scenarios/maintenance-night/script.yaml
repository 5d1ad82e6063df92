base: web
runs_in: 500
node_ssh: true
slow: a whole night
script:
  - {at: 5, hand: "POST /cluster/ha/resources sid=vm:501"}
  - {at: 100, maintain: all}
expect: {ready: 6, sent: {"*/migrate": 10, "*": 10}}
