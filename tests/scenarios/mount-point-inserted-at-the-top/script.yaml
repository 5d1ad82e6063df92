base: web
script:
  - at: 20
    replace:
      letters.yaml: ["mountPoints:", "mountPoints:\n    - {path: /srv/inbox, storage: local-lvm, size: 6GiB}"]
  - {at: 60, sim: guest 10050 crash}
  - {at: 180, replace: {letters.yaml: ["{path: /srv/inbox", "{slot: mp1, path: /srv/inbox"]}}
  - {at: 180, replace: {letters.yaml: ["{path: /srv/scans", "{slot: mp0, path: /srv/scans"]}}
  - {at: 220, order: approve letters 1h}
until: converged
expect: {ready: 2, sent: {"*": 2, "PUT */config": 1}}
