"""The checks. Each one acts through qlop, and looks at the result without qlop."""
