base: templated
transcript: short
slow: two builds
script:
  - {at: 5, sim: images keeps-machine-id}
  - {at: 10, replace: {base.yaml: ["[curl]", "[curl, git]"]}}
  - {at: 200, replace: {web.yaml: ["replicas: 1", "replicas: 2"]}}
  - {at: 300, sim: images ok}
  - {at: 310, order: approve base@v2 1h}
until: 500
expect: {ready: 2}
