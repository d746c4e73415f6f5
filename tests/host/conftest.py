"""`tests/run host` runs these tests inside an enclosure. They depend on each other's order."""

import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "system"))
