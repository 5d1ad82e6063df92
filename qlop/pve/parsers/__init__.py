"""Convert the answers of PVE to values of the model."""
