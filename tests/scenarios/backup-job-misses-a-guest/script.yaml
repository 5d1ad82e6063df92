base: web
grants: [BACKUP_JOBS]
script:
  - {at: 10, replace: {web.yaml: ["agent: true", "agent: true\n  backup: {schedule: \"20,50 8 * * *\", storage: nas, keep: {last: 3}}"]}}
  - {at: 1190, sim: lock 10000 migrate}
  - {at: 1260, sim: unlock 10000}
  - {at: 2950, sim: node pve1 down}
  - {at: 3605, sim: node pve1 up}
until: 4500
expect: {ready: 1, sent: {"POST /nodes/*/vzdump": 1}}
slow: more than an hour with a cycle every 30 seconds
