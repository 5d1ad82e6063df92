base: templated
start: empty
transcript: short
slow: two versions of a template are built
script:
  - {at: 200, replace: {base.yaml: ["[curl]", "[curl, vim]"]}}
  - {at: 270, kill_when: shutdown sent}
  - {at: 400, journal: lost}
  - {at: 402, qlop: start}
  - {at: 450, order: confirm-missing all 1h}
until: 1300
expect: {ready: 2, sent: {"POST */clone": 8, "POST */shutdown": 4, "DELETE */qemu/10000": 1}}
