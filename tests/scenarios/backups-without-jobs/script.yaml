base: web
token: qlop@pve!daemon=22222222-3333-4444-5555-666666666666
script:
  - {at: 1, sim: backup 10000 nas age=3}
  - {at: 10, replace: {web.yaml: ["agent: true", "agent: true\n  backup: {schedule: '1 * * * *', storage: nas, keep: {last: 2}}"]}}
  - {at: 3000, kill_when: back-up sent}
  - {at: 3760, qlop: start}
until: 7500
expect: {ready: 1}
slow: two hours with a cycle every 30 seconds
