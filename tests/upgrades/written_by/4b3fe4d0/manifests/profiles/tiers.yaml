# Settings that depend on the purpose of a service. They apply to VMs and containers.

# Services that patients wait for.
apiVersion: qlop/v1
kind: Profile
metadata:
  name: patient-facing
spec:
  tags: [patient-facing]
  startup: {order: 20, upDelay: 10s}
---
# Services that may be rebooted without an approval.
apiVersion: qlop/v1
kind: Profile
metadata:
  name: back-office
spec:
  tags: [back-office]
  startup: {order: 30}
  changes: {impact: {reboot: do, downtime: do}}
