"""Tests that boot a real cloud image under QEMU. Only ``scripts/check --night`` runs them."""
