"""Start the command line."""


def main() -> None:
    """Run the command line and exit."""
    from qlop.cli import main as command_line

    command_line.main()
