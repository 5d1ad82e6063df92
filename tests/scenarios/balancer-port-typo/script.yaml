base: balanced
slow: five guests are created and equipped first
script:
  - {at: 190, sim: guest 10000 unit app 8080}
  - {at: 190, sim: guest 10001 unit app 8080}
  - {at: 190, sim: guest 10002 unit app 8080}
  - {at: 200, replace: {web.yaml: ["port: 8080, host", "port: 8088, host"]}}
  - {at: 300, order: approve lb-1 10m}
  - {at: 450, replace: {web.yaml: ["8088", "8080"]}}
expect: {ready: 5}
