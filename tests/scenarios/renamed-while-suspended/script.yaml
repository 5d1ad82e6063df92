base: web
script:
  - {at: 10, order: suspend web 10m}
  - {at: 20, sim: guest 10000 stop}
  - {at: 60, replace: {web.yaml: ["metadata: {name: web}", "metadata: {name: portal}"]}}
  - {at: 120, order: rename web=portal 1h}
  - {at: 200, qlop: kill}
  - {at: 210, qlop: start}
until: 500
expect: {held: {portal: suspended}, sent: {"POST *": 0}}
