base: templated
transcript: short
slow: a whole build
script:
  - {at: 600, replace: {web.yaml: ["replicas: 1", "replicas: 2"]}}
expect: {ready: 2, sent: {"* /nodes/pve1/qemu/10001/*": 0, "DELETE /nodes/pve1/qemu/10000": 1}}
