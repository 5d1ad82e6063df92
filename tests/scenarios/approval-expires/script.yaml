base: web
script:
  - {at: 20, replace: {web.yaml: ["memory: 2GiB", "memory: 4GiB"]}}
  - {at: 60, order: freeze all 1h}
  - {at: 100, order: approve web 5m}
  - {at: 700, order: thaw all 1m}
until: 900
expect: {ready: 0, held: {web: approval}, sent: {"*": 0}}
