"""The tools of manifest.toml.

Use `open` for granted folders, `os.environ` for secrets, and `wit_world.fetch(url)` for hosts.
Import modules at the top level: only those loaded during the build are included.
"""
import json

import wit_world
from componentize_py_types import Err


def greet(parameters):
    """Greets a person by name."""
    return {"greeting": f"Hello, {parameters['name']}!"}


TOOLS = {"{{name}}": greet}


class WitWorld(wit_world.WitWorld):
    """The exports of wit/plugin.wit."""

    def call(self, tool, parameters):
        """Runs a tool; parameters and result are JSON."""
        try:
            return json.dumps(TOOLS[tool](json.loads(parameters)))
        except Err:
            raise
        except Exception as error:
            # Any exception but Err would crash the component.
            raise Err(f"{type(error).__name__}: {error}")
