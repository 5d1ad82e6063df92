base: web
grants: [BACKUP_JOBS]
script:
  - {at: 1, sim: backup 10000 nas age=12}
  - {at: 1, sim: backup 10000 nas age=11}
  - {at: 1, sim: backup 10000 nas age=10}
  - {at: 1, sim: backup 10000 nas age=9}
  - {at: 1, sim: backup 10000 nas age=8}
  - {at: 1, sim: backup 10000 nas age=7}
  - {at: 1, sim: backup 10000 nas age=6}
  - {at: 1, sim: backup 10000 nas age=5}
  - {at: 10, replace: {web.yaml: ["agent: true", "agent: true\n  backup: {schedule: \"02:30\", storage: nas, keep: {daily: 7}}"]}}
  - {at: 300, order: approve backup-job/web 1h}
  - {at: 600, hand: "PUT /cluster/backup/qlop-web enabled=0"}
  - {at: 1000, hand: DELETE /cluster/backup/qlop-web}
until: 1500
expect: {ready: 1}
