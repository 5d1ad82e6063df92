base: trio
script:
  - {at: 20, replace: {web.yaml: ["memory: 2GiB", "memory: 2GiB\n  bootOrder: [net0]"]}}
  - {at: 600, order: approve web-1 1h}
until: 800
transcript: short
expect:
  held: {web-1: revision-bad, web-2: revision-bad, web-3: revision-bad}
  sent: {"*/10000/status/shutdown": 1, "*/10000/status/start": 1}
