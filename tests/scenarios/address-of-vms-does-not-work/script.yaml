base: web
transcript: short
script:
  - {at: 100, replace: {web.yaml: ['vmbr0, address: "10.0.20.', 'vmbr9, address: "10.0.90.']}}
  - {at: 400, order: approve web-1 1h}
  - {at: 402, order: approve web-2 1h}
  - {at: 403, order: approve web-3 1h}
until: 1100
expect:
  held: {web-1: revision-bad, web-2: revision-bad, web-3: revision-bad}
  sent: {"PUT */config": 2, "POST */snapshot": 1, "POST */reboot": 2}
