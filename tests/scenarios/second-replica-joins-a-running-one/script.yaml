base: web
script:
  - {at: 10, replace: {web.yaml: ["10.0.20.11/24", '"10.0.20.1{index}/24"']}}
  - {at: 20, replace: {web.yaml: ["type: vm", "type: vm\n  replicas: 2"]}}
expect: {ready: 2, sent: {"POST */10000/status/*": 0}}
