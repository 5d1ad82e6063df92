"""VPN gateways and web application firewalls."""
