base: balanced
slow: five guests are created and equipped first
script:
  - {at: 200, replace: {web.yaml: ["host: web.example", "host: web.example, haproxy: [compresion algo gzip]"]}}
  - {at: 230, order: restart web-2 10m}
  - {at: 330, replace: {web.yaml: [compresion, compression]}}
expect: {ready: 5}
