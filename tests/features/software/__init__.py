"""Tests of playbooks, scripts and updates in guests."""
