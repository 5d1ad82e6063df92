start: empty
slow: qlop installs the gateway
script:
  - {at: 300, replace: {vpn.yaml: ["memory: 1GiB", "memory: 2GiB"]}}
  - {at: 330, replace: {vpn.yaml: ["- {name: ani", "# {name: ani"]}}
  - {at: 400, replace: {vpn.yaml: ["memory: 2GiB", "memory: 1GiB"]}}
  - {at: 450, order: freeze all 1h}
  - {at: 460, replace: {vpn.yaml: ["- {name: budi", "# {name: budi"]}}
  - {at: 520, order: thaw all 1m}
  - {at: 600, replace: {vpn.yaml: ["peers:", "peers: []"]}}
  - {at: 600, replace: {vpn.yaml: ["- {name: citra", "# {name: citra"]}}
  - {at: 600, replace: {vpn.yaml: ["- {name: dewi", "# {name: dewi"]}}
  - {at: 600, replace: {vpn.yaml: ["- {name: eko", "# {name: eko"]}}
  - {at: 600, replace: {vpn.yaml: ["- {name: fajar", "# {name: fajar"]}}
  - {at: 700, order: approve vpn 1h}
expect: {ready: 1, sent: {"POST */agent/exec": 11}}
