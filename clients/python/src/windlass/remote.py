"""Calls a function on a node. It travels with each job beside cloudpickle, so the node needs only Python.

`calls` has the function and then the chunks of arguments, behind a table of where each one ends.
`outcome` has a line of JSON, and then the pickled values with the exception that has ended them.
"""

import json
import os
import pickle
import struct
import sys
import traceback

DIRECTORY = ".windlass"
CALLS = f"{DIRECTORY}/calls"
OUTCOME = f"{DIRECTORY}/outcome"
END = struct.Struct("<Q")


def pack(parts: "list[bytes]") -> bytes:
    ends = [END.size * (len(parts) + 1)]
    for part in parts:
        ends.append(ends[-1] + len(part))
    return b"".join([*map(END.pack, ends), *parts])


def _unpack(position: int) -> bytes:
    with open(CALLS, "rb") as file:
        file.seek(END.size * position)
        (start,), (end,) = END.iter_unpack(file.read(2 * END.size))
        file.seek(start)
        return file.read(end - start)


def _call() -> "tuple[dict[str, str], bytes]":
    import cloudpickle

    try:
        function = pickle.loads(_unpack(0))
        chunk = pickle.loads(_unpack(1 + int(os.environ["WINDLASS_INDEX"])))
    except ImportError as error:
        return {"missing": str(error)}, b""
    head, values, raised = {}, [], b""
    try:
        for args, kwargs in chunk:
            values.append(function(*args, **kwargs))
    except BaseException as error:
        head["raised"] = traceback.format_exc()
        try:
            raised = cloudpickle.dumps(error)
        except Exception:
            raised = b""
    try:
        return head, cloudpickle.dumps((values, raised))
    except Exception as error:
        return {"unsent": f"{type(error).__name__}: {error}"}, b""


def _main(version: str, *paths: str) -> int:
    own, outcome = "{}.{}".format(*sys.version_info), os.path.abspath(OUTCOME)
    sys.path[1:1] = map(os.path.abspath, paths)
    head, data = _call() if own == version else ({"version": own}, b"")
    with open(outcome, "wb") as file:
        file.write(json.dumps(head).encode() + b"\n")
        file.write(data)
    if head:
        print(head.get("raised", head), file=sys.stderr)
    return 1 if head else 0


if __name__ == "__main__":
    sys.exit(_main(*sys.argv[1:]))
