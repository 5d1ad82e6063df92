base: templated
transcript: short
slow: two versions of a template are built
script:
  - {at: 200, replace: {base.yaml: ["[curl]", "[curl, vim]"]}}
  - {at: 315, sim: "guest 10000 app wrong"}
  - {at: 600, order: undo-restore web-1 1h}
  - {at: 700, qlop: stop}
  - {at: 701, journal: lost}
  - {at: 702, qlop: start}
  - {at: 750, order: confirm-missing all 1h}
  - {at: 900, replace: {base.yaml: ["[curl, vim]", "[vim]"]}}
until: 1400
expect: {ready: 2, sent: {"POST */qemu/10002/status/shutdown": 1}}
