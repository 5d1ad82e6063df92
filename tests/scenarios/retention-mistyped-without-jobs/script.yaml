base: web
token: qlop@pve!daemon=22222222-3333-4444-5555-666666666666
script:
  - {at: 10, replace: {web.yaml: ["agent: true", "agent: true\n  backup: {schedule: \"1,2,4 8 * * *\", storage: nas, keep: {last: 30}}\n  snapshots: {schedule: \"0,2,4 8 * * *\", retain: {last: 20}}"]}}
  - {at: 300, replace: {web.yaml: ["last: 30", "last: 1"]}}
  - {at: 301, replace: {web.yaml: ["last: 20", "last: 1"]}}
  - {at: 360, qlop: stop}
  - {at: 370, journal: lost}
  - {at: 380, qlop: start}
  - {at: 500, order: approve retention/web/backups 1h}
until: 600
expect: {ready: 1, sent: {"DELETE */content/*": 2, "DELETE */snapshot/*": 0}}
