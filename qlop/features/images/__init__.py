"""Disk images, ISO files and archives that qlop puts on a storage."""
