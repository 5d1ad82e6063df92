base: mixed
script:
  - {at: 20, delete: web.yaml}
  - {at: 120, qlop: kill}
  - {at: 130, qlop: start}
until: 400
expect: {held: {web: orphaned}, sent: {"*": 2, "POST */shutdown": 1}}
