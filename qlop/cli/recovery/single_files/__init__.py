"""Fetch single files and folders from a backup: ``qlop restore NAME --file``."""
