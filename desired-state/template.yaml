# The template of all VMs. qlop downloads the image, installs the guest agent, and tests two
# clones. Only then does it create the VMs: docs/templates.md.
apiVersion: qlop/v1
kind: Template
metadata:
  name: debian
spec:
  image: debian-13
  storage: nas
  # Builds and tests use this address. They must reach a Debian mirror.
  networks:
    - {slot: net0, bridge: vmbr0, vlan: 40, address: 10.10.40.9/24, gateway: 10.10.40.1}
  # New VMs get the new version. Existing VMs stay as they are.
  renew: "sat 01:00"
