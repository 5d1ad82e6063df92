"""Keep tests away from the network and from the calendar of the machine."""
