base: web
script:
  - {at: 10, sim: "guest 10000 app needs memory=2048"}
  - {at: 20, replace: {web.yaml: ["memory: 2GiB", "memory: 4GiB"]}}
  - {at: 40, order: freeze all 10m}
  - {at: 300, sim: "guest 10000 app needs memory=4096"}
  - {at: 700, order: refuse web 1h}
until: 800
expect: {ready: 1, sent: {"POST */rollback": 0, "POST */status/reboot": 1, "DELETE */snapshot/*": 1}}
