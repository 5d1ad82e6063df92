"""Work out once why a guest is off. Starts, rollbacks, healing and the status read that answer."""
