base: web
token: qlop@pve!daemon=22222222-3333-4444-5555-666666666666
script:
  - {at: 10, note: "29 March, 00:00 UTC"}
  - {at: 10, sim: clock jump 2304000}
  - {at: 10, clock: 2304000}
  - {at: 30, replace: {web.yaml: ["agent: true", "agent: true\n  snapshots: {schedule: \"02:30\", retain: {last: 3}}\n  backup: {schedule: \"30 2 31 * *\", storage: nas}"]}}
  - {at: 10800, note: "31 March, 00:00 UTC"}
  - {at: 10800, sim: clock jump 162000}
  - {at: 10800, clock: 162000}
  - {at: 21600, note: "25 October, 00:00 UTC"}
  - {at: 21600, sim: clock jump 17960400}
  - {at: 21600, clock: 17960400}
until: 32400
expect: {ready: 1}
slow: three nights
