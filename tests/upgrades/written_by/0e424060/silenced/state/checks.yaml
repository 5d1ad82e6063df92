# The health checks of guests that qlop does not manage. They only report.
# `qlop discover` adds checks, and you can edit this file. qlop notices each change.
guests:
  - vmid: 107
    name: pacs
    id: uuid:f06c144a-025b-413f-ba9a-021ea648a7dd
    discover: false
  - vmid: 106
    name: lis
    id: uuid:008a05a6-c464-4159-b324-c9859b810e76
# qlop: unchecked database: vmid 106, port 3306
