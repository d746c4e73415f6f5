"""Fixtures of the system tests. `tests/run system` runs them inside an enclosure."""

import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).parent))

from harness.fixtures import *  # noqa: E402, F401, F403  (needs the path above)
