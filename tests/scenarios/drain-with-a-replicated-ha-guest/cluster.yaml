base: hospital
more_storages:
  - {name: tank, type: zfspool, content: [images, rootdir], total_gib: 900, nodes: [pve1, pve3], options: {pool: tank}}
