base: web
script:
  - {at: 20, sim: "token qlop@pve!daemon revoke"}
  - {at: 60, sim: guest 10000 stop}
  - {at: 300, sim: "token qlop@pve!daemon give 22222222-3333-4444-5555-666666666666"}
until: converged
expect: {ready: 1, sent: 1}
