start: empty
script:
  - {at: 120, replace: {guests.yaml: [router-1, router-2]}}
until: 900
expect: {ready: 1, held: {router: approval}, sent: {"POST */download-url": 2, "DELETE *": 1}}
