base: web
script:
  - {at: 10, sim: guest 10000 hang}
  - {at: 20, replace: {web.yaml: ["memory: 2GiB", "memory: 2GiB\n  machine: q35"]}}
  - {at: 30, order: approve web 1h}
  - {at: 400, order: approve web 1h}
until: 520
transcript: short
expect: {ready: 1, sent: {"*/10000/status/shutdown": 2, "*/10001/status/start": 1}}
