base: web
start: empty
script: []
transcript: short
expect: {ready: 2, sent: {"POST */clone": 2}}
