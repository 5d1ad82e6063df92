base: example
grants: [BACKUP_JOBS]
start: empty
transcript: end
slow: a template, and thirteen guests with their files and firewall rules
script:
  - {at: 0, hand: PUT /cluster/firewall/options enable=1}
  - {at: 310, order: approve access/lb 1h}
  - {at: 311, order: approve access/simrs 1h}
  - {at: 312, order: approve access/apm-registration 1h}
  - {at: 313, order: approve ha/vm:10003 1h}
until: 360
expect: {ready: 13}
