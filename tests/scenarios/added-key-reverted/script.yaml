base: web
script:
  - {at: 20, replace: {web.yaml: ["cores: 2", "cores: 2, limit: 1.5"]}}
  - {at: 60, replace: {web.yaml: ["cores: 2, limit: 1.5", "cores: 2"]}}
until: converged
expect: {ready: 1, sent: {"*": 3}}
