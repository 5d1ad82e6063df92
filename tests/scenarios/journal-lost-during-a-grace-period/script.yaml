base: mixed
script:
  - {at: 20, delete: web.yaml}
  - {at: 1500, qlop: kill}
  - {at: 1510, journal: lost}
  - {at: 1520, qlop: start}
  - {at: 4000, order: confirm-missing all 1h}
until: converged
limit: 9000
expect: {ready: 2, sent: {"*": 3, "POST */shutdown": 1, "DELETE */10001": 1}}
