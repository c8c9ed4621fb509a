"""A component in Python. Run `./build.sh`, then `pagi plugin install . --read DIR`."""
import json

import wit_world
from componentize_py_types import Err


class WitWorld(wit_world.WitWorld):
    def call(self, tool, parameters):
        try:
            with open(json.loads(parameters)["path"], "rb") as file:
                return json.dumps({"lines": sum(1 for _ in file)})
        except OSError as error:
            raise Err(str(error))
