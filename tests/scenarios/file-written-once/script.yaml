base: trio
script:
  - {at: 10, sim: fault lose-answer route="POST *exec"}
  - {at: 60, replace: {web.yaml: ["port 8080", "port 9090"]}}
  - {at: 300, kill_when: write-file sent}
  - {at: 310, replace: {web.yaml: ["port 9090", "port 9191"]}}
  - {at: 400, qlop: start}
expect: {ready: 3, sent: {"POST */agent/exec": 9}}
