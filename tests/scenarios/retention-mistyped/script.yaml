base: web
grants: [BACKUP_JOBS]
script:
  - {at: 10, replace: {web.yaml: ["agent: true", "agent: true\n  backup: {schedule: \"1,6,11 8 * * *\", storage: nas, keep: {last: 30}}"]}}
  - {at: 420, replace: {web.yaml: ["last: 30", "last: 1"]}}
  - {at: 480, replace: {web.yaml: ["metadata: {name: web}", "metadata: {name: portal}"]}}
  - {at: 520, order: rename web=portal 1h}
  - {at: 760, order: approve backup-job/portal 1h}
until: 800
expect: {ready: 1, sent: {"DELETE /cluster/backup/qlop-web": 1, "PUT /cluster/backup/qlop-portal": 1}}
