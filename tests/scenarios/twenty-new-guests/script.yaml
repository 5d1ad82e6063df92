base: web
start: empty
until: converged
expect: {ready: 20, sent: {"*": 68, "POST */clone": 8, "POST */lxc": 12, "POST */start": 20}}
transcript: end
slow: creates twenty guests
