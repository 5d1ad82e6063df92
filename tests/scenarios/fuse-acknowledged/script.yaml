base: hospital
grants: [BACKUP_JOBS]
script:
  - {at: 10, replace: {services/simrs/web.yaml: ["{reboot: window}}", "{reboot: window}, fields: {power: do}}"]}}
  - {at: 20, replace: {services/simrs/web.yaml: ["  replicas: 3", "  power: stopped\n  replicas: 3"], services/bpjs.yaml: ["spec:", "spec:\n  power: stopped\n  changes: {fields: {power: do}}"]}}
  - {at: 120, order: acknowledge fuse 1h}
until: converged
limit: 1800
expect: {ready: 10, sent: {"POST */status/shutdown": 4}}
