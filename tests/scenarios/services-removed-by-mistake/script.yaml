base: hospital
grants: [BACKUP_JOBS]
script:
  - {at: 10, replace: {services/simrs/database.yaml: ["fields: {memory: ask,", "fields: {power: do, memory: ask,"]}}
  - {at: 20, delete: services/office/administration.yaml}
  - {at: 20, delete: services/bpjs.yaml}
  - {at: 20, delete: services/apm/registration.yaml}
  - {at: 20, delete: services/simrs/dumps.yaml}  # its test guest is among the five
  - {at: 21, replace: {services/simrs/database.yaml: ["spec:", "spec:\n  power: stopped"]}}
  - {at: 300, order: acknowledge fuse 1h}
until: 900
expect: {sent: {"POST */status/shutdown": 1, "DELETE *": 0}}
