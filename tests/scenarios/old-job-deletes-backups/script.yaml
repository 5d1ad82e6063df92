base: web
script:
  - {at: 1, sim: backup 10000 nas age=40}
  - {at: 2, sim: backup 10000 nas age=3}
  - {at: 3, sim: backup 10000 nas age=2}
  - {at: 5, hand: "POST /cluster/backup id=nightly schedule=21:00 all=1 storage=nas prune-backups=keep-last=2"}
  - {at: 130, replace: {web.yaml: ["agent: true", "agent: true\n  backup: {schedule: '02:30', storage: nas, keep: {daily: 7, monthly: 12}}"]}}
  - {at: 300, hand: "PUT /cluster/backup/nightly exclude=10000"}
until: 600
expect: {ready: 1}
