# Each key of the schema has a value here. `site` is in all examples. No plan may show PRIVATE.
site:
  Cluster testland:
    nodes: [pve1, pve2, pve3]
    networks:
      - {name: qlop, addresses: [10.0.0.9]}
      - {name: office, addresses: [10.1.0.0/24]}
      - {name: internet, probe: {ssh: far1.example.org, port: 2222}}
    testNetwork: {bridge: vmbr9, storage: nas, vmids: 9900-9949, runner: 800}
    policy:
      windows: [{name: night, days: [mon-fri], start: "01:00", end: "04:00"}]
  Service db1: &vm
    type: vm
    memory: 2GiB
    source: {clone: {template: 9000}}
  Service db2: *vm

examples:
  - Cluster testland:
      metadata: {labels: {team: it}, annotations: {owner: sari}}
      maintenance: [pve3]
      inventory: [{node: pve1, model: R250, serial: S1, rack: A1, position: U12}]
      storages: [local, nas]
      imageStorage: nas
      vmidRange: 20000-20999
      interval: 20s
      pools: [{name: ward1, comment: PRIVATE 1}]
      networks: [{name: wards1, addresses: [10.2.0.0/24], probe: {guest: db1}}]
      testNetwork: {dataSizes: {db1: 10GiB}}
      defaults: {onBoot: true, cpu: {cores: 2}}
      policy:
        prune:
          {mode: stop, grace: 3d, backup: required, settle: 2m, services: {old: stop}, surplusReplicas: {db1: stop}}
        fuse:
          guests: 4
          share: 20%
          destroy: {guests: 2, share: 20%}
          stop: {guests: 2}
          reboot: {guests: 2}
          move: {guests: 2}
          disconnect: {guests: 2}
          lostServices: {services: 2, share: 20%}
        limits: {cluster: 4, node: 2, nodeMigrations: 1, storageClones: 1}
        budget: {node: 2, cluster: 4}
        memoryReserve: 15%
        memoryOvercommit: 120%
        storageReserve: 15%
        restoreTest: {mode: require, within: 7d}
        mountPoints: warn
        rebalance: {window: night, minGain: 10%, moveCost: 2%}
        backoff: {first: 20s, max: 20m}
        timezone: Asia/Jakarta
        blackouts: [{start: "2030-12-24", end: "2030-12-26", timezone: UTC, reason: Holidays}]
        windows:
          - {name: night, days: [mon-fri], start: "01:00", end: "04:00", timezone: UTC}
          - {name: noon1, cron: 0 12 * * 1, duration: 1h}
  - Profile small1: {onBoot: true, cpu: {cores: 2}}
    Service web: {<<: *vm, profiles: [small1], metadata: {labels: {team: it}, annotations: {owner: sari}}}
  - Service web:
      <<: *vm
      source: {clone: {template: 9000, full: true, storage: nas}}
      vmid: 300
      vmidRange: 300-399
      replicas: 2
      guestName: Web{index}
      power: running
      whenMissing: hold
      cpu:
        {sockets: 1, cores: 4, type: host, flags: [+aes], hidden: true, hvVendorId: v1, affinity: 0-3, limit: 2,
         units: 200, numa: true, vcpus: 2}
      balloon: 1GiB
      machine: q35
      bios: ovmf
      efiDisk: {storage: nas, format: raw, type: 4m, preEnrolledKeys: true}
      tpm: {storage: nas, version: v2.0}
      osType: l26
      scsiController: virtio-scsi-single
      agent: {enabled: true, type: virtio, trim: true, freeze: true}
      bootOrder: [scsi0]
      display: {type: qxl, memory: 32MiB}
      serialPorts: [socket]
      audio: {device: intel-hda, driver: spice}
      spice: {folderSharing: true, videoStreaming: all}
      rng: {source: /dev/urandom, maxBytes: 1024, period: 1s}
      watchdog: {model: i6300esb, action: reset}
      hotplug: [disk]
      tablet: true
      kvm: true
      acpi: true
      keyboard: de
      localTime: true
      onBoot: true
      startup: {order: 2, upDelay: 10s, downDelay: 10s}
      tags: [web1]
      description: PRIVATE 1
      pool: ward1
      protection: true
      growFilesystems: true
      disks:
        - {slot: scsi0, storage: nas, size: 20GiB, format: raw, cache: none, discard: true, ssd: true, iothread: true,
           backup: true, replicate: true, aio: threads, serial: S1, limits: {mbps: 10, iops: 10}}
        - {bus: virtio, index: 1, storage: nas, size: 10GiB, persistent: true, path: /srv1, filesystem: xfs,
           limits: {mbpsRead: 10, mbpsWrite: 10, iopsRead: 10, iopsWrite: 10}}
      cdDrives: [{slot: sata1, iso: "nas:iso/tools1.iso"}]
  - Service web:
      <<: *vm
      source: {existing: true}
      vmid: 300
      machine: q35
      cpu: {numa: true}
      hugepages: 2MiB
      keepHugepages: true
      args: -name PRIVATE1
      hookScript: nas:snippets/hook1.sh
      disks:
        - {slot: scsi1, volume: "nas:300/vm-300-disk-1.raw", readOnly: true}
        - {slot: scsi2, hostPath: /dev/disk/by-id/disk1, shared: true}
      pciDevices:
        - {slot: hostpci0, mapping: gpu1, pcie: true, primaryGpu: true, rombar: true, mdev: nvidia-1, driver: vfio,
           vendorId: "0x10de", deviceId: "0x10de", subVendorId: "0x10de", subDeviceId: "0x10de"}
        - {slot: hostpci1, host: "0000:01:00.0", romfile: rom1.bin, legacyIgd: false}
      usbDevices: [{slot: usb0, mapping: key1, usb3: true}, {slot: usb1, host: "1234:5678"}]
      virtiofs: [{slot: virtiofs0, mapping: share1, cache: auto, directIo: true, exposeXattr: true, exposeAcl: true}]
  - Service web:
      <<: *vm
      networks:
        - &card
          {slot: net0, bridge: vmbr0, model: virtio, vlan: 20, trunks: [30], mac: "02:00:00:00:00:01", firewall: true,
           rate: 10, mtu: 1400, queues: 2, linkDown: false, address: 10.0.1.5/24, gateway: 10.0.1.1,
           address6: "fd00::5/64", gateway6: "fd00::1"}
      allowFrom: [{source: office, ports: [443]}]
      access: {mode: enforce, probePorts: [22], probeAddresses: [10.0.1.5], publicEndpoints: ["192.0.2.1:443"]}
      dns: {servers: [10.0.0.2], search: [example.org]}
      cloudInit:
        storage: nas
        slot: ide2
        user: admin1
        password: {secret: key1, version: 1}
        sshKeys: [&key ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAUqT3SZvuMILVJ3nMHmCzBVep/E6Q4zWH2ix+wRNluA me1]
        upgrade: true
        type: nocloud
      placement: {nodes: [pve1, pve2], preferred: [pve1], spread: true, apartFrom: [db1], togetherWith: [db2]}
      snapshots: {keep: [first], prune: true, memory: true, schedule: "03:00", retain: {last: 2}}
      backup:
        {enabled: true, schedule: "02:30", storage: nas, mode: snapshot, maxDataLoss: 48h, maxRestoreTime: 1h,
         encrypted: true, keep: {last: 1, hourly: 1, daily: 1, weekly: 1, monthly: 1, yearly: 1}}
      files:
        - {path: /etc/app1.conf, content: PRIVATE 1, mode: "0600", comment: "#", check: [test, PRIVATE1, "{file}"], reload: app1}
        - {path: /etc/keys.conf, content: "{secret:key1} {secret:key2}",
           secrets: [{secret: key1, version: 1}, {localSecret: key2}]}
      provision:
        {playbooks: [provision/app/site1.yml], include: [provision/more], vars: {greeting: PRIVATE 1},
         secrets: {token: {secret: key1}}, groups: [web1], timeout: 10m, drift: report, checkEvery: 1h, via: agent}
      osUpdates: {enabled: true, window: night, rollback: auto, snapshot: true, reboot: true}
      shutdown: {timeout: 1m, thenStop: true}
      changes:
        impact: {none: do, hot: do, reboot: window, disconnect: window, downtime: window, dataLoss: ask}
        fields: {memory: ask}
        removed: keep
        byHand: ask
        writeAhead: true
      windows: [night]
      update:
        {order: stop-first, canary: 1, pauseAfterCanary: 1m, batchSize: 1, maxUnavailable: 1, progressDeadline: 20m,
         readyAfter: 1m}
      exporters: [{port: 9100, path: /metrics1, scheme: http, host: web1, job: node1}]
      rollback: {mode: auto, watch: 5m, disks: true, memory: true}
      dependsOn: [db1]
  - Service web:
      <<: *vm
      networks: &address [{slot: net0, bridge: vmbr0, address: 10.0.1.5/24}]
      backup: {needed: false}
      cloudInit:
        {password: {localSecret: key1}, userData: "#cloud-config\nhostname: PRIVATE1\n",
         vendorData: "nas:snippets/a1.yaml", networkData: "nas:snippets/b1.yaml", metaData: "nas:snippets/c1.yaml"}
      provision: {script: provision/app/run1.sh}
      loadTest:
        {port: 80, scheme: http, host: web1, path: /login1, users: 5, duration: 1m, thresholds: {checks: [rate>0.91]}}
      health:
        - running: true
        - agent: true
        - {tcp: {port: 22}, interval: 20s, timeout: 2s, failures: 2, successes: 2, startPeriod: 1m, card: net0}
        - {protocol: {name: tls, port: 443, host: web1, verify: true}, reportOnly: true}
        - {protocol: postgres}
        - http:
            {port: 443, path: "/ok?key=PRIVATE1", scheme: https, status: 200, host: web1, verify: true, contains: ok1,
             headers: [{name: X-A1, value: PRIVATE1}, {name: X-B, secret: key1}, {name: X-C, localSecret: key1}]}
          heal: {mode: act, restartUnit: app1, restart: true, reset: true, notDuring: [night]}
        - command: test PRIVATE1
        - query: up{key="PRIVATE1"}
  - Service web:
      <<: *vm
      cloudInit: {}
      networks: *address
      windows: [night]
      health: [{tcp: {port: 80}}]
      loadTest: {port: 80, script: "export default () => http.get(__ENV.BASE_URL + '/PRIVATE1')", production: true, runner: db1, thresholds: {checks: [rate>0.9]}}
      ha: {enabled: true, maxRestart: 1, maxRelocate: 1}
      replication: {enabled: true, every: 10m, nodes: [pve1, pve2], rate: 10}
  - Service web: {<<: *vm, survive: {enabled: true, maxDataLoss: 15m}}
  - Service web:
      <<: *vm
      source: {image: {url: "https://example.org/a1.qcow2?PRIVATE", checksum: &sum "sha256:1111111111111111111111111111111111111111111111111111111111111111", format: qcow2}}
      disks: &disk [{slot: scsi0, storage: nas, size: 8GiB}]
  - Service web: {<<: *vm, vmid: 300, source: {existing: true}, disks: *disk}
  - Service web: {<<: *vm, source: {iso: "nas:iso/a1.iso"}, disks: *disk}
  - Service web: {<<: *vm, source: {empty: true}, disks: *disk}
  - Service web: {<<: *vm, source: {backup: {volume: "nas:backup/vzdump-qemu-110-2026_12_01-02_00_00.vma.zst", storage: nas}}}
  - Service web:
      type: container
      memory: 1GiB
      swap: 1GiB
      placement: {nodes: [pve1]}
      source: {archive: "local:vztmpl/debian1.tar.zst"}
      rootfs: {storage: nas1, size: 4GiB, acl: true, quota: false, readOnly: false, replicate: true, mountOptions: [lazytime]}
      networks: [{slot: net0, name: eth0, bridge: vmbr0}]
      mountPoints:
        - {slot: mp0, path: /srv1, storage: nas, size: 8GiB, acl: true, quota: false, readOnly: true, replicate: true,
           mountOptions: [lazytime], backup: true, persistent: true}
        - {slot: mp1, path: /mnt1, hostPath: /data1, shared: true}
        - {slot: mp2, path: /opt1, volume: "nas:300/vm-300-disk-1.raw"}
      container:
        unprivileged: true
        features: {nesting: true, keyctl: true, fuse: true, mknod: true, forceRwSys: true, mount: [nfs]}
        sshKeys: [*key]
        password: {secret: key1}
        arch: amd64
        devices: [{slot: dev0, path: /dev/tty1, uid: 1, gid: 1, mode: "0660", readOnly: true}]
        lxc: ["lxc.environment: A=PRIVATE1"]
        timezone: host
        console: true
        consoleMode: shell
        tty: 2
        env: {A: PRIVATE1, B: {secret: key1, version: 1}, C: {localSecret: key1}, D: {value: PRIVATE1}}
        entrypoint: /bin/app PRIVATE1
      provision: {playbooks: []}
  - Service web:
      {type: container, memory: 1GiB, source: {archive: "local:vztmpl/debian1.tar.zst"},
       rootfs: {storage: nas, size: 8GiB}, container: {password: {localSecret: key1}}}
  - DatabaseDump nightly:
      service: db1
      replica: 1
      engine: postgresql
      databases: [app1]
      schedule: "02:00"
      keep: {daily: 7}
      recipients: &recipients
        test: age12zws7p2xverhtehkn5kmwca7rsd7a9h77qkuwgefvtkc8dmcufsskugfl7
        offline: age13exnsf99tz5tg2nerale8zglarxfgplc9n44cr84vv7gvrptfqyq0pyunm
      to: {directory: /mnt/dumps1}
      testOn: db2
      maxDataLoss: 48h
      scratchTables: [cache1]
    Service db3: *vm
    Service db4: *vm
  - DatabaseDump nightly:
      service: db1
      engine: postgresql
      schedule: "02:00"
      recipients:
        test: age1lggyhqrw2nlhcxprm67z43rta597azn8gknawjehu9d9dl0jq3yqqvfafg
        offline: age1yxa28nzwwh6axdzveruumxcnhtsps7umewcyy2d3aka49enna5rsqayzza
      to: {sftp: {host: nas1, port: 22, user: dumps1, path: /dumps1}}
      testOn: db2
  - RestoreTest weekly: {services: [db1], schedule: "sun 04:00", maxRestoreTime: 1h, maxDataLoss: 24h, measure: [reboot]}
  - Vpn vpn:
      guest: {<<: *vm, cloudInit: {}, networks: *address}
      endpoint: vpn1.example.org
      port: 51820
      key: {secret: key1}
      publicKey: lxZTb2LIH+E+fCHIgHr5b9k/Z36QXlOBeg0rcqlbzSs=
      subnet: 10.10.90.0/24
      routes: [10.10.20.10]
      dns: [10.10.20.10]
      nat: true
      peers: [{name: sari1, address: 10.10.90.2, publicKey: pvjN7+fXu1cfRocJ8iiTtHI2xX1JbjmlBDTGpX7LdSk=, until: "2030-01-01"}]
  - LoadBalancer lb:
      guest: {<<: *vm, cloudInit: {}, replicas: 2, networks: [{slot: net0, bridge: vmbr0, address: "10.0.1.2{index}/24"}]}
      address: 10.0.1.10/24
      interface: eth0
      acme:
        email: it1@example.org
        acceptTerms: true
        directory: https://ca1.example.org/directory
        caCertificate: "-----BEGIN CERTIFICATE-----\nPRIVATE1\n-----END CERTIFICATE-----\n"
        dns: {provider: rfc2136, credentials: {secret: key1}, resolver: 10.0.0.2, checkPropagation: true}
    Service web:
      <<: *vm
      cloudInit: {}
      networks: *address
      publish:
        port: 80
        host: web1.example.org
        tls: {acme: true}
        protocol: http
        balancer: lb
        sticky: true
        timeout: 1m
        drainTimeout: 1m
        waf: {mode: block, paranoia: 1, maxBody: 1MiB, exceptions: [{rules: [942100], path: /form1, field: text1}]}
        haproxy: [http-request set-header X-Key PRIVATE1]
    Service app:
      <<: *vm
      cloudInit: {}
      networks: [{slot: net0, bridge: vmbr0, address: 10.0.1.6/24}]
      publish: {port: 80, host: app.example.org, tls: {secret: key1, version: 1}}
    Service api:
      <<: *vm
      cloudInit: {}
      networks: [{slot: net0, bridge: vmbr0, address: 10.0.1.7/24}]
      publish: {port: 80, listen: 8443, host: api.example.org, tls: {localSecret: key1}}
  - LoadBalancer lb:
      guest: {<<: *vm, cloudInit: {}, networks: *address}
      acme: {email: it1@example.org, acceptTerms: true}
  - Template debian1:
      image: debian-13
      storage: nas1
      size: 8GiB
      networks: [*card]
      dns: {servers: [10.0.0.2]}
      packages: [vim]
      userData: "#cloud-config\nhostname: PRIVATE1\n"
      provision: {script: provision/app/run1.sh}
      health: [{tcp: {port: 22}}]
      renew: sat 01:00
      memory: 2GiB
      cpu: {cores: 2}
      machine: q35
      bios: ovmf
      efiDisk: {storage: nas}
    Service web: {<<: *vm, source: {clone: {template: debian1, follow: true}}, whenMissing: recreate}
