"""Remembers the nodes on which workers cannot start or import. It has no clock and makes no requests.

A failed import may be the fault of the node or of the call, such as a typo. So the node is only suspected,
and its workers pause. The fault is confirmed when the same function succeeds elsewhere, and the suspicion
ends when all other workers fail too, or when the function succeeds without that module.
"""

from collections.abc import Collection
from dataclasses import dataclass

SUSPECTED_SECONDS = 30.0
#: After so long, a node gets another chance, since somebody may have repaired it.
CONFIRMED_SECONDS = 600.0
#: How many failed imports are remembered.
IMPORTS_MAX = 100


@dataclass
class _Fault:
    problem: str
    until: float
    #: The function whose success on another node would confirm it; None if it is confirmed.
    function: str | None
    is_of_start: bool = False
    #: What the function itself has failed to import, if that is known.
    module: str = ""


class Faults:
    def __init__(self) -> None:
        self._of_node: dict[str, _Fault] = {}
        #: The nodes on which each import has failed, so that a typo visits each of them only once.
        self._lacking: dict[str, set[str]] = {}

    def has(self, node: str, now: float) -> bool:
        return node in self._of_node and now < self._of_node[node].until

    def confirmed(self, now: float) -> set[str]:
        return {node for node, fault in self._of_node.items() if fault.function is None and now < fault.until}

    def note_failed_start(self, node: str, problem: str, now: float) -> None:
        self._of_node[node] = _Fault(problem, now + CONFIRMED_SECONDS, None, is_of_start=True)

    def note_start(self, node: str) -> None:
        if node in self._of_node and self._of_node[node].is_of_start:
            del self._of_node[node]

    def note_failed_import(
        self, node: str, problem: str, function: str, nodes: Collection[str], now: float, module: str = ""
    ) -> bool:
        """Returns whether a worker on one of `nodes` may be able to make the call."""
        if len(self._lacking) >= IMPORTS_MAX:
            self._lacking.clear()
        lacking = self._lacking.setdefault(problem, set())
        lacking.add(node)

        if all(other in lacking or self.has(other, now) for other in nodes):
            self._of_node = {name: fault for name, fault in self._of_node.items() if fault.problem != problem}
            return False
        if not self.has(node, now):
            self._of_node[node] = _Fault(problem, now + SUSPECTED_SECONDS, function, module=module)
        return True

    def note_running(self, node: str, function: str, now: float) -> None:
        """A suspicion lasts while the call runs that will decide it, which may take hours."""
        for other, fault in self._of_node.items():
            if fault.function == function and other != node:
                fault.until = now + SUSPECTED_SECONDS

    def note_success(self, node: str, function: str, now: float, modules: Collection[str] = ()) -> list[str]:
        """Returns a warning for each fault that this confirms. The worker has imported `modules`."""
        warnings = []
        for other, fault in list(self._of_node.items()):
            if fault.function != function or node in self._lacking.get(fault.problem, [node]):
                continue
            if fault.module and fault.module not in modules:
                del self._of_node[other]
                continue
            fault.function, fault.until = None, now + CONFIRMED_SECONDS
            warnings.append(
                f"the executor avoids the node {other}, where an import has failed: {fault.problem}"
            )
        return warnings
