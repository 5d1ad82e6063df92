start: empty
script:
  - {at: 50, sim: backup 10000 nas}
  - {at: 100, replace: {site.yaml: [":17.5", ":18.0"]}}
  - {at: 100, replace: {site.yaml: [/data/pg, /data/18]}}
  - {at: 400, order: "restore db=nas:backup/vzdump-lxc-10000-2026_03_02-08_00_50.tar.zst 1h"}
  - {at: 460, as_root: db}
  - {at: 600, replace: {site.yaml: [":18.0", ":17.5"]}}
  - {at: 600, replace: {site.yaml: [/data/18, /data/pg]}}
  - {at: 650, replace: {site.yaml: [":17.5", ":17.6"]}}
  - {at: 710, order: approve db 1h}
until: 850
expect: {ready: 1, sent: {"POST */move_volume": 2, "POST */reboot": 0}}
