"""Plan playbooks, scripts and updates of packages in guests."""
