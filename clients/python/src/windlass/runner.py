"""What the two ways to run calls have in common."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Protocol

from .bundle import Bundle, Upload
from .client import Client
from .copies import Pickler
from .future import Future

#: Its value is the id of the executor.
LABEL = "python-executor"
#: Marks the runs that are warm workers.
WORKER_LABEL = "python-worker"

#: The positional arguments of each call, and the keyword arguments that all of them get.
Chunk = tuple[list[tuple[Any, ...]], Mapping[str, Any]]
#: Takes what `pickle.Pickler` does: a file, a protocol, and perhaps a callback for buffers.
MakePickler = Callable[..., Pickler]


@dataclass(frozen=True)
class Setup:
    """What the runs of an executor are made of."""

    client: Client
    #: The command that starts the interpreter.
    python: list[str]
    bundle: Bundle
    #: For `Client.submit`, with the label of the executor.
    options: Mapping[str, Any]

    @property
    def thread_name(self) -> str:
        """How the names of the threads begin that end this executor's futures, and so run their callbacks."""
        return f"windlass-{self.options['labels'][LABEL][:8]}"


class Runner(Protocol):
    def submit(
        self,
        fn: Callable[..., Any],
        chunks: list[Chunk],
        is_map: bool,
        pickler: MakePickler = Pickler,
        pinned: Upload | None = None,
    ) -> list[Future[Any]]:
        """Returns one future for each chunk.

        The calls use exactly the `pinned` files. Without those, they use the current or later ones.
        """

    def pin_files(self) -> Upload:
        """Uploads the current files, for calls that must all use the same."""

    def cancel(self, futures: list[Future[Any]]) -> None: ...

    def close(self) -> list[Future[Any]]:
        """Takes no more calls, and returns those that have not ended."""

    def join(self) -> None:
        """Waits until all has ended, after `close`."""
