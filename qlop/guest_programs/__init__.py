"""Programs that qlop installs in guests. They use only the standard library of Python 3.11."""
