base: web
grants: [FIREWALL]
script:
  - {at: 10, replace: {cluster.yaml: ["interval: 30s", "interval: 30s\n  networks:\n    - {name: wards, addresses: [10.0.30.0/24]}"]}}
  - {at: 11, replace: {web.yaml: ["agent: true", "agent: true\n  allowFrom: [wards]\n  access: {mode: enforce, probePorts: [80]}"]}}
  - {at: 60, replace: {cluster.yaml: ["networks:", "networks:\n    - {name: qlop, addresses: [10.10.1.10]}"]}}
  - {at: 100, hand: PUT /cluster/firewall/options enable=1}
  - {at: 300, order: approve access/web 1h}
  - {at: 400, replace: {cluster.yaml: ["10.10.1.10", "10.10.10.10"]}}
  - {at: 500, order: approve access/web 1h}
  - {at: 600, hand: POST /nodes/pve1/qemu/10000/firewall/rules type=in action=DROP enable=1}
until: 800
expect: {ready: 1}
