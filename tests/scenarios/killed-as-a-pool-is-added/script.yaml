base: web
grants: [POOLS]
script:
  - {at: 10, kill_when: add sent}
  - {at: 11, replace: {cluster.yaml: ["interval: 30s", "interval: 30s\n  pools: [{name: hospital}]"]}}
  - {at: 40, qlop: start}
until: 300
expect: {ready: 1, sent: {"POST /pools": 1}}
