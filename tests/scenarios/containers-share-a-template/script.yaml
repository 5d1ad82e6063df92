base: web
start: empty
script:
  - {at: 2, qlop: kill}
  - {at: 3, qlop: start}
transcript: short
expect: {ready: 2, sent: {"POST */clone": 2}}
