base: web
script:
  - {at: 20, replace: {web.yaml: ["gateway: 10.0.20.1}", "gateway: 10.0.20.1}\n    - {bridge: vmbr0, vlan: 60, address: 10.0.60.11/24}"]}}
  - {at: 60, order: approve web 1h}
until: converged
expect: {ready: 1, sent: {"*": 2, "PUT */config": 1, "POST */reboot": 1}}
