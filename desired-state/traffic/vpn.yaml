# Staff reach SIMRS from home through WireGuard. Replace all keys with your own: docs/firewall.md#vpn.
apiVersion: qlop/v1
kind: Vpn
metadata:
  name: vpn
spec:
  guest:
    profiles: [debian-vm, nightly-backup]
    description: VPN gateway for staff
    memory: 1GiB
    networks:
      - {slot: net0, bridge: vmbr0, vlan: 70, firewall: true, address: 10.10.70.5/24, gateway: 10.10.70.1}
    osUpdates: {window: night}
  endpoint: vpn.queenlatifa.example
  subnet: 10.10.90.0/24
  # Only the load balancer and the name server.
  routes: [10.10.20.10, 10.10.10.2]
  dns: [10.10.10.2]
  key: {localSecret: vpn-key}
  publicKey: "lxZTb2LIH+E+fCHIgHr5b9k/Z36QXlOBeg0rcqlbzSs="
  peers:
    - name: sari-phone
      address: 10.10.90.2
      publicKey: "pvjN7+fXu1cfRocJ8iiTtHI2xX1JbjmlBDTGpX7LdSk="
    # For a visitor, add the last day: `until: "2027-01-31"`.
    - name: budi-laptop
      address: 10.10.90.3
      publicKey: "QGvkb2njqb+2ouR+JwJZvRzKZfR+8TIbS9KsmPaPNzo="
