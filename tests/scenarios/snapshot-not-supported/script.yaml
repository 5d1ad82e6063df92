base: web
script:
  - {at: 10, hand: "POST /nodes/pve1/qemu/10000/config scsi7=nas:4,format=raw"}
  - {at: 60, replace: {web.yaml: ["agent: true", "agent: true\n  snapshots: {keep: [before-upgrade]}"]}}
until: 200
expect: {held: {web: unsupported-change}}
