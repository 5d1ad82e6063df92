start: empty
script:
  - at: 120
    replace:
      guests.yaml:
        - abababababababababababababababababababababababababababababababab
        - https://files.example/router/SHA256SUMS
until: converged
expect: {ready: 1, sent: {"POST */upload": 1, "POST */qemu": 1}}
