base: mixed
script:
  - {at: 20, delete: web.yaml}
  - {at: 1500, order: undelete web 1h}
  - {at: 5000, note: "the manifest is still missing, and the order ends"}
until: converged
limit: 9000
expect: {ready: 2, sent: {"*": 7, "POST */start": 1, "POST */shutdown": 2, "DELETE */10001": 1}}
