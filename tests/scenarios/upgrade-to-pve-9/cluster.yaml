base: hospital
nodes:
  - {name: pve1, version: 8.4.5}
  - {name: pve2, version: 8.4.5}
  - {name: pve3, version: 8.4.5}
more_storages:
  - {name: tank, type: zfspool, content: [images, rootdir], options: {pool: tank}}
