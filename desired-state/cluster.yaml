# RSU Queen Latifa, Yogyakarta: three servers with Proxmox VE.
#
#   pve1  Dell R250  8 cores  24 GB  1 TB
#   pve2  Dell R250  8 cores  32 GB  1 TB
#   pve3  Dell T150  4 cores  24 GB  1 TB
#
# All guests together use 40 GiB of memory. So they still fit if the largest node fails:
# the other two have 48 GiB, of which a tenth stays free.
apiVersion: qlop/v1
kind: Cluster
metadata:
  name: rsu-queen-latifa
spec:
  nodes: [pve1, pve2, pve3]
  # For the handbook (`qlop handbook`). The serial numbers and places are examples.
  inventory:
    - {node: pve1, model: Dell R250, serial: EXAMPLE1, rack: rack A, position: U12}
    - {node: pve2, model: Dell R250, serial: EXAMPLE2, rack: rack A, position: U14}
    - {node: pve3, model: Dell T150, serial: EXAMPLE3, rack: rack A, position: shelf}
  storages:
    - local # a disk in each node: ISOs, container templates, snippets
    - local-lvm # a thin pool in each node: fast, but a migration has to copy the disks
    - local-zfs # a ZFS pool in each node: PVE can copy its disks to the other nodes every minute
    - nas # NFS, shared by all nodes: a migration copies no disks
  vmidRange: 10000-10999
  interval: 30s

  # Names for `allowFrom` of the services. qlop's own machine is always allowed.
  networks:
    - {name: qlop, addresses: [10.10.10.10]}
    - {name: it, addresses: [10.10.11.0/24]}
    - {name: wards, addresses: [10.10.60.0/24]}
    # qlop tries connections from this VM, to prove that the office can't reach the patient records.
    - {name: office, addresses: [10.10.40.0/24], probe: {guest: assets}}
    # The same proof for the internet needs an SSH server outside: docs/firewall.md#firewall.
    # - {name: internet, probe: {ssh: 198.51.100.7}}

  policy:
    # Guests that were removed from the manifests keep running, and are listed as orphaned.
    # `stop` shuts them down, `destroy` also removes them with their disks.
    prune: never
    # If a plan would destroy, stop or reboot more guests than this, it is held until a person
    # acknowledges it. The larger of the two limits counts. `lostServices` limits how many
    # services may be missing from these files.
    fuse:
      guests: 3
      share: 10%
      destroy: {guests: 1}
      disconnect: {guests: 6}  # The firewall rules of SIMRS, APM and their balancer change together.
      lostServices: {services: 2, share: 20%}
    limits: {node: 4, nodeMigrations: 2, storageClones: 1}
    memoryReserve: 10%
    memoryOvercommit: 100%
    backoff: {first: 10s, max: 15m}
    # Changes with the mode `window` are made in these windows, except on the days in `blackouts`.
    timezone: Asia/Jakarta
    windows:
      - {name: night, days: [mon-thu], start: "23:00", end: "04:00"}
      - {name: weekend, cron: "0 22 * * sat", duration: 6h}
    blackouts:
      - {start: "2026-12-24", end: "2027-01-02", reason: few people on duty over the holidays}

  # All services inherit these settings. Settings that do not apply to a service are ignored:
  # a container has no agent.
  defaults:
    onBoot: true
    agent: true
    dns:
      servers: [10.10.10.2, 10.10.10.3]
      search: [queenlatifa.lan]
    shutdown: {timeout: 3m}

  # Copies of guests run here: for restore tests, `qlop restore` and `qlop test-copy`. The bridge
  # has no physical port, so the copies can't reach the guests in use. VM 800 belongs on pve2: copies
  # run on its node, and only pve2 has enough memory left for a copy of simrs-db.
  testNetwork: {bridge: vmbr9, storage: nas, vmids: 9900-9949, runner: 800}
