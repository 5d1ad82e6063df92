base: hospital
more_storages:
  - {name: tank, type: zfspool, content: [images, rootdir], total_gib: 2000, options: {pool: tank}}
  - {name: pbs, type: pbs, content: [backup], total_gib: 4000}
