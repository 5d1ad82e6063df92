"""Know which disks hold data, which guest has them, and which backups contain them."""
