base: hospital
more_storages:
  - {name: pbs, type: pbs, content: [backup], total_gib: 4000}
