"""Convert the documents for which qlop installs software in guests: balancers and gateways."""
