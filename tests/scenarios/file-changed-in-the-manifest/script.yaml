base: trio
script:
  - {at: 60, replace: {web.yaml: ["port 8080", "prot 9090"]}}
  - {at: 90, replace: {web.yaml: ["prot 9090", "port 9090"]}}
expect: {ready: 3}
