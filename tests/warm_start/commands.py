"""Import the modules of all commands, and compile the schema of the settings."""

from qlop.cli import main
from qlop.settings.settings import Settings

main.application()
Settings.model_rebuild()
