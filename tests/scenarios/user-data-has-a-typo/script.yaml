base: first-boot
start: empty
script:
  - {at: 0, replace: {web.yaml: [echo ran, ecko ran]}}
  - {at: 2000, replace: {web.yaml: [ecko ran, echo ran]}}
  - {at: 2100, order: approve web 1h}
until: 2600
expect: {ready: 1, held: {web@10000: orphaned}}
transcript: short
