base: web
script:
  - {at: 10, sim: "guest 10000 app needs memory=2048"}
  - {at: 20, hand: "POST /cluster/replication id=10000-0 type=local target=pve2 schedule=*/1"}
  - {at: 210, replace: {web.yaml: ["memory: 2GiB", "memory: 4GiB"]}}
  - {at: 290, sim: "node pve2 down"}
  - {at: 400, replace: {web.yaml: ["memory: 4GiB", "memory: 2GiB"]}}
  - {at: 600, sim: "node pve2 up"}
until: 900
expect: {ready: 1, sent: {"POST */rollback": 1, "DELETE */snapshot/*": 1}}
