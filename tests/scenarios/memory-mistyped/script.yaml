base: web
script:
  - {at: 20, replace: {web.yaml: ["memory: 2GiB", "memory: 40MiB"]}}
until: 120
expect: {ready: 0, held: {web: approval}, sent: 0}
