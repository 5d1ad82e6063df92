base: web
grants: [BACKUP_JOBS]
script:
  - {at: 5, sim: "fault 595 route='POST /cluster/backup' times=3"}
  - {at: 10, replace: {web.yaml: ["agent: true", "agent: true\n  backup: {schedule: hourly, storage: nas}"]}}
until: 200
expect: {ready: 1, sent: {"POST */vzdump": 1}}
