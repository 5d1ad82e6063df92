base: web
grants: [BACKUP_JOBS]
script:
  - {at: 5, sim: "fault 595 route='POST /cluster/backup' times=4"}
  - {at: 10, replace: {web.yaml: ["agent: true", "agent: true\n  backup: {schedule: '08:01', storage: nas}"]}}
until: 200
expect: {ready: 1, sent: {"POST */vzdump": 1}}
