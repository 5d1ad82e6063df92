base: web
script:
  - {at: 20, maintain: all}
  - {at: 100, order: drain pve2 1m}
expect: {ready: 1, sent: {"*": 0}}
