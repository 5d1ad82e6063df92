base: web
script:
  - {at: 20, replace: {web.yaml: ["[pve1]", "[pve1, pve2, pve3]"]}}
until: 450
expect: {ready: 3, sent: {"*/migrate": 2, "*": 2}}
