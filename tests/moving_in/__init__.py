"""Tests of the commands that copy servers and VMs into the cluster."""
