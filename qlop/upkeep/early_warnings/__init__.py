"""Warn before qlop loses the cluster or a guest is stuck, in the status and in ``qlop doctor``."""
