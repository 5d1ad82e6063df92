base: web
start: empty
slow: clones and a migration
script:
  - {at: 0, hand: "POST /cluster/mapping/pci id=gpu map=node=pve2,id=10de:2204,path=0000:01:00"}
  - {at: 100, hand: "PUT /cluster/mapping/pci/gpu map=node=pve2,id=10de:2204,path=0000:01:00\0node=pve3,id=10de:2204,path=0000:01:00"}
  - {at: 300, order: drain pve2 1m}
  - {at: 400, hand: "PUT /cluster/mapping/pci/gpu map=node=pve1,id=10de:2204,path=0000:01:00\0node=pve2,id=10de:2204,path=0000:01:00\0node=pve3,id=10de:2204,path=0000:01:00"}
  - {at: 520, order: approve render-1 1h}
until: 700
expect: {ready: 2, sent: {"*/clone": 2, "*/migrate": 1, "*/start": 3}}
