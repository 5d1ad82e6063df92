base: trio
grants: [AGENT_COMMANDS]
script:
  - {at: 5, replace: {web.yaml: ["cpu: {cores: 2}", "cpu: {cores: 1}\n  loadTest: {duration: 30s}"]}}
  - {at: 6, replace: {web.yaml: ["replicas: 3", "replicas: 4"]}}
  - {at: 10, hand: POST /nodes/pve2/vzdump vmid=10000 storage=nas mode=snapshot}
  - {at: 300, hand: POST /nodes/pve2/qemu/10000/status/stop}
  - {at: 400, replace: {web.yaml: ["cpu: {cores: 1}", "cpu: {cores: 4}\n  files: [{path: /etc/app.conf, content: workers=4}]"]}}
  - {at: 445, qlop: kill}
  - {at: 450, qlop: start}
expect: {ready: 4, sent: {"*": 34, "DELETE *": 4, "POST */status/reboot": 3}}
transcript: short
slow: several load tests
