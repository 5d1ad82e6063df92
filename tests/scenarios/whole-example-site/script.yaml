base: example
grants: [BACKUP_JOBS]
start: empty
transcript: end
slow: thirteen guests with their files and firewall rules
script:
  - {at: 0, hand: PUT /cluster/firewall/options enable=1}
  - {at: 240, order: approve access/lb 1h}
  - {at: 241, order: approve access/simrs 1h}
  - {at: 242, order: approve access/apm-registration 1h}
expect: {ready: 13}
