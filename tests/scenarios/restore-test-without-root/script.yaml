base: web
script:
  - {at: 1, sim: "guest 10000 set usb0=host=0529:0001"}
  - {at: 1, sim: "guest 10100 set mp1=/srv/scans,mp=/scans 'lxc.idmap=u 0 200000 65536'"}
  - {at: 5, sim: backup 10000 pbs}
  - {at: 5, sim: backup 10100 pbs}
until: 400
expect: {sent: {"POST */qemu": 0, "POST */lxc": 1}}
