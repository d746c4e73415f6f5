"""`tests/run release` runs these tests inside an enclosure."""

import pathlib
import sys

sys.path[:0] = [str(pathlib.Path(__file__).parents[1] / name) for name in ("system", "debian")]

from harness.fixtures import *  # noqa: E402, F401, F403  (needs the path above)
