"""API methods of the whole cluster: options, pools, networks, mappings."""
