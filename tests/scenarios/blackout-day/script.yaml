base: web
script:
  - {at: 20, replace: {web.yaml: ["memory: 2GiB", "memory: 4GiB\n  changes: {impact: {reboot: window}}"]}}
until: 1200
expect: {ready: 0, held: {web: window}, sent: {"*": 0}}
