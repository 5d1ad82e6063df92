"""Run each YAML example of the manual alone, on guests that were imported and adopted."""
