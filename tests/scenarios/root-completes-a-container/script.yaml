base: web
start: empty
script:
  - {at: 100, as_root: media}
  - {at: 300, sim: "guest 10100 set lxc.cgroup2.devices.allow=a"}
  - {at: 900, as_root: media}
until: 1000
expect: {ready: 2, sent: {"POST */lxc": 1, "PUT */lxc/*": 1, "*/start": 2}}
