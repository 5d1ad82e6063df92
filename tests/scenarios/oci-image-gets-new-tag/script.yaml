start: empty
script:
  - {at: 100, replace: {site.yaml: [":17.5", ":17.6"]}}
  - {at: 100, replace: {site.yaml: [UTC, Asia/Jakarta]}}
  - {at: 160, order: approve db 1h}
until: 300
expect: {ready: 1, sent: {"POST */move_volume": 1, "POST */reboot": 0}}
