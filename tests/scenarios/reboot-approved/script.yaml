base: web
script:
  - {at: 20, replace: {web.yaml: ["memory: 2GiB", "memory: 4GiB"]}}
  - {at: 100, order: approve web 1h}
  - {at: 200, replace: {web.yaml: ["memory: 4GiB", "memory: 6GiB"]}}
until: 400
expect: {ready: 0, held: {web: approval}, sent: {"PUT */config": 1, "POST */status/reboot": 1}}
