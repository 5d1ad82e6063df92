base: web
script:
  - {at: 5, hand: POST /nodes/pve1/vzdump vmid=10000 storage=nas mode=snapshot}
  - {at: 40, hand: "POST /cluster/ha/resources sid=vm:10000 state=started"}
  - {at: 41, hand: "POST /cluster/ha/rules rule=near type=node-affinity resources=vm:10000 nodes=pve1,pve2"}
  - {at: 42, hand: "POST /cluster/replication id=10000-0 type=local target=pve2 schedule=*/5"}
  - {at: 1000, hand: "PUT /cluster/ha/resources/vm:10000 state=stopped"}
  - {at: 1060, hand: DELETE /nodes/pve1/qemu/10000 purge=1}
  - {at: 1120, order: restore web 1h}
  - {at: 1300, as_root: web}
  - {at: 1400, hand: "POST /cluster/ha/rules rule=near type=node-affinity resources=vm:10000 nodes=pve1,pve2"}
until: 1700
expect: {ready: 1}
