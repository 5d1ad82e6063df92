"""Traffic to services: load balancers, firewall rules, VPN."""
