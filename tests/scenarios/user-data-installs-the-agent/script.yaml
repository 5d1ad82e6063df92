base: first-boot
start: empty
script:
  - {at: 400, order: drain pve1 1m}
expect: {ready: 1, sent: {"POST */start": 3, "POST */upload": 1, "POST */migrate": 1}}
