base: web
script:
  - {at: 10, replace: {web.yaml: ["memory: 2GiB", "memory: 4GiB"]}}
  - {at: 20, replace: {web.yaml: ["memory: 4GiB", "memory: 4GiB\n  machine: q35"]}}
until: 60
expect: {held: {web: approval}, sent: {"*": 0}}
