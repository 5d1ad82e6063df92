base: web
script:
  - {at: 1, sim: "guest 10000 set usb0=host=0529:0001"}
  - {at: 1, sim: "guest 10100 set mp1=/srv/scans,mp=/scans 'lxc.idmap=u 0 200000 65536'"}
  - {at: 5, sim: backup 10000 pbs}
  - {at: 5, sim: backup 10100 pbs}
  - {at: 60, sim: guest 10000 delete}
  - {at: 60, sim: guest 10100 delete}
  - {at: 120, order: restore web 1h}
  - {at: 125, order: restore files 1h}
  - {at: 180, as_root: web}
  - {at: 240, as_root: files}
  - {at: 420, order: "restore web=pbs:backup/vm/10000/2026-03-02T08:00:05Z 1h"}
  - {at: 480, as_root: web}
  - {at: 600, order: "restore files=pbs:backup/ct/10100/2026-03-02T08:00:05Z 1h"}
  - {at: 660, as_root: files}
until: 1000
expect: {sent: {"POST */qemu": 0, "POST */lxc": 0, "POST */shutdown": 2, "POST */start": 4}}
