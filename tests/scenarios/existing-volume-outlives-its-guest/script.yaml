base: web
start: empty
slow: a replacement
script:
  - {at: 60, hand: PUT /nodes/pve3/lxc/500/config delete=mp0}
  - {at: 61, hand: PUT /nodes/pve3/lxc/500/config delete=unused0}
  - {at: 200, replace: {web.yaml: [debian-12-standard_12.7-1_amd64, debian-13]}}
  - {at: 260, order: approve photos 1h}
  - {at: 400, order: restart photos 10m}
until: 450
expect: {ready: 1, sent: {"POST */lxc": 2, "DELETE *": 1}}
