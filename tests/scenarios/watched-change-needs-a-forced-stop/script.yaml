base: trio
script:
  - {at: 10, sim: guest 10000 acpi deaf}
  - {at: 10, sim: guest 10000 agent hang}
  - {at: 20, replace: {web.yaml: ["memory: 2GiB", "memory: 4GiB"]}}
  - {at: 600, order: approve web-1 1h}
until: converged
limit: 3600
transcript: short
expect: {ready: 3, sent: {"*/10000/status/shutdown": 1, "*/10000/status/start": 1}}
