"""Templates that qlop builds, tests and renews."""
