"""Playbooks, scripts and updates of packages in guests."""
