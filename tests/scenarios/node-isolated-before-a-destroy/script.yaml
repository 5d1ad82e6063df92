base: mixed
script:
  - {at: 20, delete: db.yaml}
  - {at: 148, sim: node pve1 isolate}
  - {at: 154, sim: "fault slow route='GET */10000/config' seconds=3"}
  - {at: 300, sim: node pve1 rejoin}
until: converged
expect: {ready: 2, sent: {"POST */shutdown": 1, "DELETE */10000": 1}}
