api:
  endpoints:
    - https://pve1.example.org:8006
    - https://pve2.example.org:8006
  token_id: qlop@pve!daemon
  token_secret_file: /srv/qlop/api-token
  ca_file: /srv/qlop/pve-root-ca.pem
  timeout: 45s
ssh:
  hosts: [pve1, pve2]
  port: 2222
  user: reader
  key_file: /srv/qlop/ssh-key
  known_hosts: /srv/qlop/known_hosts
desired_state: /srv/qlop/desired-state
journal: /srv/qlop/state/journal.sqlite3
orders: /srv/qlop/orders.sqlite3
lease: /srv/qlop/lease
interval: 1m30s
web:
  listen: 0.0.0.0:9651
  token_file: /srv/qlop/web-token
log:
  format: json
  level: warning
