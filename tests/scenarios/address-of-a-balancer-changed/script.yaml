base: balanced
transcript: short
slow: five guests are created and equipped first
script:
  - {at: 200, replace: {lb.yaml: ["10.0.20.2{index}", "10.0.20.3{index}"]}}
  - {at: 400, order: approve lb-1 1h}
  - {at: 402, order: approve lb-2 1h}
until: 700
expect: {ready: 5, sent: {"POST */reboot": 2}}
