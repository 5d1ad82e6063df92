base: provisioned
start: empty
transcript: short
slow: a load test and a rollout
script:
  - {at: 400, replace: {provision/web/site.yml: ["echo 1", "echo 2"]}}
expect: {ready: 5, sent: 45}
