base: mixed
script:
  - {at: 20, delete: web.yaml}
  - {at: 7200, manifests: back}
until: converged
expect: {ready: 3, sent: {"*": 4, "PUT */10001/config": 2, "POST */10001/status/shutdown": 1, "POST */10001/status/start": 1}}
