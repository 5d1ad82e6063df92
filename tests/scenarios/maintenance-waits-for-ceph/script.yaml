base: web
slow: three nodes are patched
script:
  - {at: 1, sim: ceph install}
  - {at: 1, sim: ceph set noout}
  - {at: 1, sim: ceph recovery 50}
  - {at: 20, maintain: all}
  - {at: 135, sim: ceph osd pve1 down}
  - {at: 200, sim: ceph osd pve1 up}
until: 1200
transcript: short
expect: {ready: 1, sent: {"*/migrate": 2, "*": 2}}
