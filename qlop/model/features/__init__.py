"""The values of each feature: what is declared, observed, planned and remembered."""
