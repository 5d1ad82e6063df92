"""Commands take times in the zone of the site."""

import typer

from qlop.cli import arguments, main


def test_every_option_with_a_time_says_that_it_is_in_the_zone_of_the_site() -> None:
    commands = vars(typer.main.get_command(main.application()))["commands"]
    options = {
        f"{name} {option.opts[0]}": option.help
        for name, command in commands.items()
        for inner in getattr(command, "commands", {name: command}).values()
        for option in inner.params
        if {"--at", "--until", "--since"} & {*option.opts} or option.metavar == "TIME"
    }

    assert {"restore --at", "approve --from", "suspend --until"} <= options.keys()
    assert [name for name, text in options.items() if arguments.HELP not in text] == [
        "restore-dump --at"
    ]
