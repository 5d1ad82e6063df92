base: hospital
users:
  - {userid: qlop@pve, tokens: {daemon: 22222222-3333-4444-5555-666666666666}, privsep: [daemon]}
roles:
  QlopCluster: [Sys.Audit, Sys.Syslog]
  QlopGuests: [VM.Audit, VM.Backup, VM.Allocate, VM.Clone, VM.Migrate, VM.PowerMgmt, VM.Snapshot,
               VM.Config.CDROM, VM.Config.CPU, VM.Config.Cloudinit, VM.Config.Disk, VM.Config.HWType,
               VM.Config.Memory, VM.Config.Network, VM.Config.Options]
  QlopStorage: [Datastore.Audit, Datastore.AllocateSpace]
  QlopNetwork: [SDN.Use]
  QlopPools: [Pool.Audit, Pool.Allocate]
acl:
  - {path: /, who: qlop@pve, role: QlopCluster}
  - {path: /vms, who: qlop@pve, role: QlopGuests}
  - {path: /storage, who: qlop@pve, role: QlopStorage}
  - {path: /sdn/zones/localnetwork, who: qlop@pve, role: QlopNetwork}
  - {path: /pool, who: qlop@pve, role: QlopPools}
  - {path: /, who: "qlop@pve!daemon", role: QlopCluster}
  - {path: /vms, who: "qlop@pve!daemon", role: QlopGuests}
  - {path: /storage, who: "qlop@pve!daemon", role: QlopStorage}
  - {path: /sdn/zones/localnetwork, who: "qlop@pve!daemon", role: QlopNetwork}
  - {path: /pool, who: "qlop@pve!daemon", role: QlopPools}
