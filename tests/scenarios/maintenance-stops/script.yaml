base: web
script:
  - {at: 20, maintain: all}
  - {at: 50, sim: node pve3 down}
expect: {ready: 1, sent: {"*": 0}}
