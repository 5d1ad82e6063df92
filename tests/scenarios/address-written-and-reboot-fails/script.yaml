base: web
transcript: short
script:
  - {at: 50, sim: guest 10000 acpi deaf}
  - {at: 51, sim: guest 10000 agent hang}
  - {at: 100, replace: {web.yaml: ['vmbr0, address: "10.0.20.', 'vmbr9, address: "10.0.90.']}}
  - {at: 400, order: approve web-1 1h}
until: 1000
expect: {held: {web-1: revision-bad, web-2: revision-bad, web-3: revision-bad}, sent: {"POST */status/reboot": 1}}
