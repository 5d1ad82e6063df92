base: balanced
transcript: short
slow: five guests are created and equipped first
script:
  - {at: 300, replace: {web.yaml: ["metadata: {name: web}", "metadata: {name: portal}"]}}
  - {at: 340, kill_when: write-file sent}
  - {at: 350, order: rename web=portal 1h}
  - {at: 420, qlop: start}
until: converged
expect: {ready: 5, sent: 27}
