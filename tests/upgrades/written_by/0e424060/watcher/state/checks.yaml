# The health checks of guests that qlop does not manage. They only report.
# `qlop discover` adds checks, and you can edit this file. qlop notices each change.
guests:
  - vmid: 107
    name: pacs
    id: uuid:f06c144a-025b-413f-ba9a-021ea648a7dd
    discover: false
  - vmid: 104
    name: erp-app
    id: uuid:7311d8a3-c2ce-4f44-bed4-d57b1e2feb89
    health:
      - {http: {port: 443, scheme: https, status: 200-299, verify: false}, interval: 30s, startPeriod: 5m}
      - {http: {port: 8080, status: 200-299}, interval: 30s, startPeriod: 5m}
  - vmid: 106
    name: lis
    id: uuid:008a05a6-c464-4159-b324-c9859b810e76
    health:
      - {protocol: ssh, interval: 30s, startPeriod: 5m}
      - {protocol: smtp, interval: 30s, startPeriod: 5m}
  - vmid: 110
    name: mail
    id: uuid:3b1a11df-587f-4280-9bab-6c398d88348a
    health:
      - {protocol: smtp, interval: 30s, startPeriod: 5m}
      - {protocol: imap, interval: 30s, startPeriod: 5m}
      - {protocol: {name: tls, port: 993, verify: false}, interval: 30s, startPeriod: 5m}
  - vmid: 114
    name: intranet
    id: uuid:e5446dd4-552b-42f6-be3e-dc0a1ef2a4f0
    health:
      - {http: {port: 80, status: 200-299}, interval: 30s, startPeriod: 5m}
  - vmid: 120
    name: dns
    id: mac:bc:24:11:91:ff:c9
    health:
      - {protocol: dns, interval: 30s, startPeriod: 5m}
  - vmid: 121
    name: wiki
    id: mac:bc:24:11:11:f5:7c
    health:
      - {http: {port: 80, status: 200-299}, interval: 30s, startPeriod: 5m}
# qlop: unchecked database: vmid 106, port 3306
