base: web
token: qlop@pve!daemon=22222222-3333-4444-5555-666666666666
script:
  - {at: 10, replace: {web.yaml: ["agent: true", "agent: true\n  snapshots: {schedule: hourly, retain: {hourly: 12, daily: 7}}\n  backup: {schedule: \"08:01\", storage: nas, keep: {daily: 7}}"]}}
  - {at: 120, qlop: stop}
  - {at: 259400, qlop: start}
until: 260000
expect: {ready: 1}
