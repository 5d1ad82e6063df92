start: empty
token: root@pam!qlop=11111111-2222-3333-4444-555555555555
script:
  - {at: 120, replace: {guests.yaml: [router-1, router-2]}}
until: 900
expect: {ready: 1, held: {router: approval}, sent: {"POST */download-url": 2, "DELETE *": 1}}
