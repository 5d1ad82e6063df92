"""Check a LoadBalancer, and generate the files of its guests."""
