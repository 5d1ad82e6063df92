base: web
script:
  - {at: 10, replace: {web.yaml: ["vmbr0", "vmbr77"]}}
  - {at: 20, replace: {web.yaml: ["10.0.20.11", "10.0.20.12"]}}
  - {at: 30, replace: {web.yaml: ["memory: 2GiB", "memory: 2GiB\n  changes: {impact: {reboot: do, disconnect: do}}"]}}
until: 100
expect: {held: {web: no-bridge}, sent: {"*": 0}}
