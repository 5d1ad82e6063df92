base: hospital
more_storages:
  - {name: tank, type: zfspool, content: [images, rootdir], options: {pool: tank}}
