base: hospital
grants: [BACKUP_JOBS]
start: empty
until: converged
expect:
  ready: 10
  sent: {"DELETE *": 0, "POST */clone": 8, "POST */lxc": 2}
slow: creates ten guests
