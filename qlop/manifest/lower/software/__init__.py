"""Convert playbooks, scripts and updates to the model."""
