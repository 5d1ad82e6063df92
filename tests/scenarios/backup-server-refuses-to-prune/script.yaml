base: web
grants: [BACKUP_JOBS]
script:
  - {at: 10, replace: {web.yaml: ["agent: true", "agent: true\n  backup: {schedule: \"2 8 * * *\", storage: pbs, keep: {daily: 7}}"]}}
  - {at: 10, replace: {cluster.yaml: ["nas]", "nas, pbs]"]}}
  - {at: 300, replace: {web.yaml: [", keep: {daily: 7}", ""]}}
until: 360
expect: {ready: 1}
