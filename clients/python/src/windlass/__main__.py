"""`python -m windlass` runs the binary that came with this package, also if it is not in PATH."""

import importlib.metadata
import os
import sys

if __name__ == "__main__":
    try:
        files = importlib.metadata.files("windlass-scheduler") or []
    except importlib.metadata.PackageNotFoundError:
        files = []
    binaries = [str(file.locate()) for file in files if file.name == "windlass"]
    if not binaries:
        sys.exit("this is only the Python client; `pip install --force-reinstall` the wheel for Linux")
    os.execv(binaries[0], ["windlass", *sys.argv[1:]])
