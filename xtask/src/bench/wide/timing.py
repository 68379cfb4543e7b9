"""What the scripts of this benchmark share. Each is called with ROUNDS SCALE [NAME...].

A script prints a line of JSON for each operation: the seconds of each round for it and for its baseline,
and the pace to reach, which is the baseline's time divided by that of Windlass. `windlass` is in the path,
and WINDLASS_NODE names `wide-1`. LOAD is the path of the load generator.
"""

import json
import subprocess
import sys
import time
from collections.abc import Callable

ROUNDS, SCALE, NAMES = int(sys.argv[1]), float(sys.argv[2]), sys.argv[3:]
#: A node that the client does not call.
OTHER_NODE = "wide-2"
PATIENCE_SECONDS = 60

Step = Callable[[], object]


def scaled(count: int) -> int:
    return max(2, int(count * SCALE))


def sh(line: str) -> str:
    done = subprocess.run(line, shell=True, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if done.returncode:
        raise RuntimeError(f"`{line[:100]}` has failed: {done.stderr[-300:]}")
    return done.stdout.strip()


def until(what: str, look: Callable[[], object]) -> object:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not (found := look()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"gave up waiting for {what}")
        time.sleep(0.05)
    return found


def compare(
    work: str, ours: Step | str, baseline: str, theirs: Step | str, pace_min: float, before: str = ""
) -> None:
    """Each round runs `before`, and then times the baseline first. A text is a line for the shell."""
    seconds: list[list[float]] = [[], []]
    for _ in range(ROUNDS):
        sh(before)
        for step, times in (theirs, seconds[1]), (ours, seconds[0]):
            begun = time.perf_counter()
            if isinstance(step, str):
                sh(f"({step}) > /dev/null")
            else:
                step()
            times.append(time.perf_counter() - begun)
    print(json.dumps({"work": work, "baseline": baseline, "pace_min": pace_min, "seconds": seconds}))


def measure_all(*measures: Callable[[], None]) -> None:
    """Calls those that the command line names, or else all."""
    for measure in measures:
        if NAMES and measure.__name__ not in NAMES:
            continue
        print(f"  {measure.__name__}", file=sys.stderr)
        # A failure must not cost the results of the others.
        try:
            measure()
        except Exception as error:
            print(json.dumps({"work": measure.__name__, "error": f"{type(error).__name__}: {error}"}))
        sys.stdout.flush()
