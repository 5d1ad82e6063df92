base: provisioned
slow: it watches three guests
script:
  - {at: 5, sim: guest 10000 agent block}
  - {at: 60, replace: {provision/web/site.yml: ["echo 1", "echo 2"]}}
  - {at: 400, sim: guest 10000 agent allow}
expect: {ready: 3}
