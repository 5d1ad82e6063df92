base: web
script:
  - {at: 20, replace: {web.yaml: ["memory: 2GiB", "memory: 4GiB"]}}
  - {at: 100, order: restart web 10m}
until: 160
expect: {ready: 0, held: {web: approval}, sent: {"*": 1, "POST */status/reboot": 1}}
