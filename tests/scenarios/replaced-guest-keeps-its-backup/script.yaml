base: web
grants: [BACKUP_JOBS]
script:
  - {at: 10, replace: {web.yaml: ["agent: true", "agent: true\n  backup: {schedule: \"1,8,12 8 * * *\", storage: nas, keep: {last: 1}}"]}}
  - {at: 100, hand: POST /nodes/pve1/vzdump vmid=10000 storage=nas mode=snapshot}
  - {at: 200, order: restore web=nas:backup/vzdump-qemu-10000-2026_03_02-08_01_40.vma 1h}
  - {at: 800, order: undo-restore web 1h}
until: 900
expect: {sent: {"POST /nodes/*/vzdump": 1}}
