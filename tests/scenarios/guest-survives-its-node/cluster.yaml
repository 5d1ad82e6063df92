base: hospital
more_storages:
  - {name: tank, type: zfspool, content: [images, rootdir], total_gib: 900, options: {pool: tank}}
