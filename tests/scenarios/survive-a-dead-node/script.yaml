base: surviving
start: empty
script:
  - {at: 150, order: approve ha/vm:10000 1h}
until: 600
expect: {ready: 1}
