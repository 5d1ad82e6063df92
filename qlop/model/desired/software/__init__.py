"""Describe the software in guests: playbooks, scripts and updates."""
