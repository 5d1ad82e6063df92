base: balanced
transcript: short
slow: five guests are created and equipped first
script:
  - {at: 190, kill_when: set-servers sent}
  - {at: 200, replace: {web.yaml: ["cores: 2", "cores: 4"]}}
  - {at: 230, qlop: start}
  - {at: 500, order: drain pve2 1m}
  - {at: 900, replace: {web.yaml: ["replicas: 3", "replicas: 2"]}}
until: 1100
expect: {ready: 4, held: {web-3: orphaned}, sent: {"*": 32, "POST */reboot": 3}}
