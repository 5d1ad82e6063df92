base: web
script:
  - {at: 20, replace: {web.yaml: ["memory: 2GiB", "memory: 4GiB"]}}
  - {at: 30, replace: {web.yaml: ["vlan: 20", "vlan: 30"]}}
  - {at: 100, sim: guest 10000 crash}
until: 200
expect: {held: {web: approval}, sent: {"*": 1, "POST */status/start": 1}}
