base: hospital
more_storages:
  - {name: tank, type: zfspool, content: [images, rootdir], total_gib: 2000, options: {pool: tank}}
volumes:
  - {volid: "local:vztmpl/debian-13.tar.zst"}
guests:
  - vmid: 500
    node: pve3
    kind: lxc
    text: |
      hostname: old
      rootfs: local-lvm:vm-500-disk-0,size=2G
      mp0: tank:subvol-999-photos,mp=/photos,size=0T
