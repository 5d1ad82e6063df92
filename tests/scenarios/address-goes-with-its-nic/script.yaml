base: web
script:
  - {at: 20, replace: {web.yaml: ["  cloudInit:", "    - {bridge: vmbr0, address: 10.1.0.5/24}\n  cloudInit:"]}}
  - {at: 60, order: approve web 1h}
  - {at: 200, replace: {web.yaml: ["    - {bridge: vmbr0, address: 10.1.0.5/24}\n", ""]}}
  - {at: 240, order: approve web 1h}
  - {at: 300, hand: PUT /nodes/pve1/qemu/10000/config ipconfig1=ip=10.1.0.5/24}
  - {at: 400, replace: {web.yaml: ["  cloudInit:", "    - {bridge: vmbr0}\n  cloudInit:"]}}
until: converged
expect: {ready: 1, sent: {"PUT */config": 3, "POST */reboot": 1}}
