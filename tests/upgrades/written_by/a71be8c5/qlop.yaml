# All settings: docs/settings.md. The secret of the API token is in the file api-token.
api:
  endpoints:
  - https://localhost:8006
  token_id: qlop@pve!daemon
  ca_file: /srv/qlop/pve-root-ca.pem
desired_state: /srv/qlop/desired-state
journal: /srv/qlop/state/journal.sqlite3
