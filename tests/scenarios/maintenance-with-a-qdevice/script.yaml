base: web
script:
  - {at: 20, maintain: all}
  - {at: 190, sim: qdevice down}
until: 300
expect: {ready: 1, sent: {"*/migrate": 1, "*": 1}}
