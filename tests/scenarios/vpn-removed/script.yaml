start: empty
slow: qlop installs the gateway
script:
  - {at: 300, delete: vpn.yaml}
  - {at: 1200, order: approve vpn 1h}
until: 1300
expect: {held: {vpn: orphaned}, sent: {"POST */status/shutdown": 1}}
