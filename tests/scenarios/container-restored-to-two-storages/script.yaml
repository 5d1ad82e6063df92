base: web
script:
  - {at: 5, sim: backup 10100 pbs}
  - {at: 10, sim: backup 10100 pbs unfinished=1}
  - {at: 20, sim: storage local-lvm fill 80%}
  - {at: 60, hand: POST /nodes/pve2/lxc/10100/status/stop}
  - {at: 63, hand: DELETE /nodes/pve2/lxc/10100}
  - {at: 120, order: restore files 1h}
  - {at: 300, order: "restore files=pbs:backup/ct/10100/2026-03-02T08:00:05Z 1h"}
  - {at: 400, order: "restore files=pbs:backup/ct/10100/2026-03-02T08:00:05Z@tank 1h"}
until: 500
expect: {sent: {"POST */lxc": 3, "POST */start": 3}}
