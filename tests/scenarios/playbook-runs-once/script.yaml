base: provisioned
start: empty
slow: it creates three guests
script:
  - {at: 0, kill_when: provision sent}
  - {at: 200, qlop: start}
  - {at: 300, qlop: kill}
  - {at: 301, journal: lost}
  - {at: 302, qlop: start}
expect: {ready: 3, sent: {"POST */agent/exec": 3}}
