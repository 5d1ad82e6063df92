base: web
grants: [BACKUP_JOBS]
script:
  - {at: 10, replace: {web.yaml: ["agent: true", "agent: true\n  backup: {schedule: hourly, storage: nas, keep: {last: 3}}"]}}
  - {at: 4000, sim: storage nas fill 100}
  - {at: 12000, sim: storage nas fill 40}
until: 15000
expect: {ready: 1}
slow: four hours with a cycle every 30 seconds
