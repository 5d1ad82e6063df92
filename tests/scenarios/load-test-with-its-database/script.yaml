base: mixed
script:
  - {at: 2, replace: {web.yaml: ["type: vm", "type: vm\n  dependsOn: [db]\n  loadTest: {duration: 60s}"]}}
  - {at: 5, hand: POST /nodes/pve1/vzdump all=1 storage=nas mode=snapshot}
  - {at: 6, hand: POST /nodes/pve2/vzdump all=1 storage=nas mode=snapshot}
  - {at: 200, order: load-test web 1h}
  - {at: 300, order: freeze all 1m}
until: 500
expect: {ready: 3, sent: {"DELETE *": 2}}
slow: several load tests
