script:
  - {at: 20, replace: {web.yaml: ["agent: true", "agent: true\n  machine: q35"]}}
  - {at: 23, replace: {web.yaml: ["\n  machine: q35", ""]}}
until: 600
expect:
  ready: 2
  held: {web-1@10002: orphaned}
  sent: {"POST */clone": 1, "POST */move_disk": 0, "POST */shutdown": 0, "POST */start": 0}
