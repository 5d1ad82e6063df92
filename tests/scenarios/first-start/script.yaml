base: hospital
grants: [BACKUP_JOBS]
start: empty
until: converged
expect:
  ready: 10
  sent: {"*": 43, "DELETE *": 0, "POST */clone": 8, "POST */lxc": 2}
transcript: short
slow: creates ten guests
