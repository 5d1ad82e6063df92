"""The data of the web page. The scripts in ``web/static`` show it."""
