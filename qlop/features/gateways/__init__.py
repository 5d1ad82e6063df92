"""VPN gateways and web application firewalls.

A gateway is a service with generated files, so it needs no new action. Unlike wg-quick, it applies
end dates itself, also while qlop is off. The WAF is no SPOE agent, whose timeout would let a
request pass.
"""
