base: web
script:
  - {at: 200, replace: {web.yaml: ["onBoot: true", "onBoot: true\n  power: stopped"]}}
  - {at: 210, order: approve web 1h}
  - {at: 400, qlop: kill}
  - {at: 410, journal: restored from 100}
  - {at: 410, manifests: back}
  - {at: 500, qlop: start}
  - {at: 800, order: acknowledge fuse 1h}
expect: {ready: 1}
