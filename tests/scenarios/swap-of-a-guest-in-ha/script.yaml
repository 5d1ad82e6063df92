base: web
script:
  - {at: 5, hand: POST /nodes/pve1/vzdump vmid=10000 storage=nas mode=snapshot}
  - {at: 40, hand: "POST /cluster/ha/resources sid=vm:10000 state=started"}
  - {at: 41, hand: "POST /cluster/ha/rules rule=near type=node-affinity resources=vm:10000 nodes=pve1,pve2"}
  - {at: 42, hand: "POST /cluster/replication id=10000-0 type=local target=pve2 schedule=*/5"}
  - {at: 120, order: restore web=nas:backup/vzdump-qemu-10000-2026_03_02-08_00_05.vma 1h}
  - {at: 180, as_root: web}
  - {at: 400, chores: pve1}
until: 800
expect: {ready: 1}
