base: balanced
slow: five guests are created and equipped first
script:
  - {at: 200, replace: {web.yaml: ["host: web.example", "host: web.example, haproxy: [compresion algo gzip]"]}}
  - {at: 210, order: approve lb-1 10m}
  - {at: 230, order: restart web-2 10m}
  - {at: 330, replace: {web.yaml: [compresion, compression]}}
  - {at: 340, order: approve lb-1 10m}
  - {at: 400, order: approve lb-2 10m}
expect: {ready: 5}
