base: web
script:
  - {at: 20, replace: {web.yaml: ["memory: 2GiB", "memory: 4GiB"]}}
  - {at: 100, order: restart web 10m}
until: converged
expect: {ready: 1, sent: {"*": 2, "PUT */config": 1, "POST */status/reboot": 1}}
