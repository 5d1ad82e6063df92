base: provisioned
slow: two measurements and a rollback
script:
  - {at: 5, replace: {web.yaml: ["type: vm", "type: vm\n  windows: [{name: early, cron: '0 8 * * *', duration: 1h}]\n  loadTest: {production: true, runner: k6, users: 500, duration: 30s}"]}}
  - {at: 60, replace: {provision/web/site.yml: ["echo 1", "echo 2"]}}
until: 300
# Each guest also has one check for drift.
expect: {sent: {"POST */10000/agent/exec": 3, "POST */10001/agent/exec": 1}}
