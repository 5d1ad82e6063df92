"""Create the components and connect them."""
