base: mixed
grants: [BACKUP_JOBS]
script:
  - {at: 10, replace: {web.yaml: ["agent: true", "agent: true\n  backup: {schedule: \"2,10 8 * * *\", storage: nas, keep: {last: 1}}"]}}
  - {at: 10, replace: {cluster.yaml: ["  interval: 30s", "  interval: 30s\n  policy: {prune: {mode: destroy, grace: 2m}}"]}}
  - {at: 200, delete: web.yaml}
until: 800
expect: {sent: {"POST /nodes/*/vzdump": 1, "DELETE /nodes/*/qemu/*": 1}}
