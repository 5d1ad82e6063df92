base: web
token: qlop@pve!daemon=22222222-3333-4444-5555-666666666666
script:
  - {at: 10, note: "28 March, 22:00 UTC"}
  - {at: 10, sim: clock jump 2296800}
  - {at: 10, clock: 2296800}
  - {at: 30, replace: {web.yaml: ["agent: true", "agent: true\n  snapshots: {schedule: \"02:30\", retain: {last: 3}}\n  backup: {schedule: \"30 2 31 * *\", storage: nas}"]}}
  - {at: 21600, note: "30 March, 22:00 UTC"}
  - {at: 21600, sim: clock jump 151200}
  - {at: 21600, clock: 151200}
  - {at: 43200, note: "24 October, 22:00 UTC"}
  - {at: 43200, sim: clock jump 17949600}
  - {at: 43200, clock: 17949600}
until: 64800
expect: {ready: 1}
slow: three nights
