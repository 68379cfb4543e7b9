"""Keeps the global variables of an initializer for the calls of its worker.

A function of the main script travels with copies of the globals that it uses, so each call would have
its own. Here, the functions of the initializer's module share one set of globals, as they do in a process
pool, and those that the initializer has used or set are not overwritten.
"""

from __future__ import annotations

import pickle
from collections.abc import Callable
from typing import IO, Any


class _Unpickler(pickle.Unpickler):
    #: What wraps a function of cloudpickle, by its name.
    replacements: dict[str, Callable[[Any], Any]]

    def find_class(self, module: str, name: str) -> Any:
        found = super().find_class(module, name)
        is_replaced = module.startswith("cloudpickle") and name in self.replacements
        return self.replacements[name](found) if is_replaced else found


class Globals:
    def __init__(self) -> None:
        self._of_module: dict[str, dict[str, Any]] = {}
        #: The names that stay, by module; None until the initializer has returned.
        self._kept: dict[str, set[str]] | None = None

    def loader(self, file: IO[bytes], buffers: list[Any]) -> Callable[[], Any]:
        """Returns what loads one pickle after the other."""
        if self._kept == {}:
            return pickle.Unpickler(file, buffers=buffers).load
        unpickler = _Unpickler(file, buffers=buffers)
        unpickler.replacements = {"_make_function": self._make, "_function_setstate": self._fill}
        return unpickler.load

    def keep(self) -> None:
        """Notes that the initializer has returned."""
        self._kept = {module: set(own) for module, own in self._of_module.items()}

    def _make(self, make: Callable[..., Any]) -> Callable[..., Any]:
        def function(code: Any, own: dict[str, Any], *rest: Any) -> Any:
            module = own.get("__name__", "")
            if module and self._kept is None:
                self._of_module.setdefault(module, own)
            return make(code, self._of_module.get(module, own), *rest)

        return function

    def _fill(self, fill: Callable[..., Any]) -> Callable[..., Any]:
        def set_state(function: Any, state: Any) -> Any:
            for name in (self._kept or {}).get(function.__globals__.get("__name__"), ()):
                state[1]["__globals__"].pop(name, None)
            return fill(function, state)

        return set_state
