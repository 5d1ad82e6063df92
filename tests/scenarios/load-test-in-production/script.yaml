base: trio
script:
  - {at: 5, replace: {web.yaml: ["cpu: {cores: 2}", "cpu: {cores: 1}\n  health: [{agent: true, interval: 5s, timeout: 2s, startPeriod: 20s}]\n  rollback: {mode: auto, watch: 45s}\n  windows: [{name: early, cron: '2 8 * * *', duration: 1h}]\n  loadTest: {production: true, runner: k6, duration: 60s}"]}}
  - {at: 400, replace: {web.yaml: ["cores: 1", "cores: 4"]}}
  - {at: 420, qlop: kill}
  - {at: 425, qlop: start}
  - {at: 480, order: load-test web 1h}
expect: {ready: 4}
slow: several load tests
