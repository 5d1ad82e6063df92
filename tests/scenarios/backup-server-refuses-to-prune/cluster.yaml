base: hospital
more_storages:
  - {name: pbs, type: pbs, content: [backup], options: {datastore: main}, may_prune: false}
