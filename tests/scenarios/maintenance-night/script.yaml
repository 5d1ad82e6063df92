base: web
runs_in: 500
node_ssh: true
transcript: short
slow: a whole night
script:
  - {at: 5, hand: "POST /cluster/ha/resources sid=vm:500"}
  - {at: 5, hand: "POST /cluster/ha/resources sid=ct:10002"}
  - {at: 5, hand: "POST /cluster/ha/resources sid=vm:501"}
  - {at: 100, maintain: all}
expect: {ready: 6, sent: {"*/migrate": 6, "*": 6}}
