base: templated
start: empty
until: converged
expect: {ready: 2}
