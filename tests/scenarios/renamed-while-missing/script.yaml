base: web
script:
  - {at: 10, sim: guest 10000 stop}
  - {at: 10, sim: guest 10000 delete}
  - {at: 60, replace: {web.yaml: ["metadata: {name: web}", "metadata: {name: portal}"]}}
  - {at: 150, order: rename web=portal 1h}
until: 300
expect: {held: {portal: missing}, sent: 0}
