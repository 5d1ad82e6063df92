base: web
start: empty
script:
  - {at: 60, replace: {web.yaml: ["memory: 1GiB", "memory: 2GiB"]}}
  - {at: 100, replace: {web.yaml: ["rootfs: {storage: local-lvm, size: 8GiB}", "rootfs: {storage: local-lvm, size: 12GiB}"]}}
  - {at: 160, replace: {web.yaml: ["container: {unprivileged: true}", "container: {unprivileged: true}\n  mountPoints: [{path: /srv/files, storage: local-lvm, size: 20GiB}]"]}}
  - {at: 200, order: approve files 1h}
until: converged
expect: {ready: 1, sent: {"*": 5, "POST */reboot": 0}}
