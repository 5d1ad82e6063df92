base: web
token: qlop@pve!daemon=22222222-3333-4444-5555-666666666666
script:
  - {at: 20, replace: {web.yaml: ["cores: 2", "cores: 4"], mail.yaml: ["The mail.", "All mail."]}}
  - {at: 40, order: approve web 1h}
  - {at: 400, hand: PUT /access/roles/QlopGuests append=1 privs=VM.Config.CPU}
until: converged
expect: {ready: 2, sent: {"PUT */10000/config": 3, "PUT */10001/config": 1}}
