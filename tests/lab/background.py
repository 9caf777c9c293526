"""A client that works in the background while a test does something else."""
import abc
import contextlib
import threading
import time
from collections.abc import Callable, Iterator

from lab.expect import check


class Background(threading.Thread, abc.ABC):
    """Repeats turn() from start() until stop(), at least once, and sleeps pause_s after each.

    The first exception ends the thread. It is kept in error, and stop() fails with it.
    """

    stop_s: float = 30  # for the last turn

    def __init__(self, name: str | None = None, pause_s: float = 0) -> None:
        super().__init__(daemon=True, name=name)
        self.pause_s = pause_s
        self.stopping = False
        self.error: Exception | None = None
        self.longest = 0.0

    @abc.abstractmethod
    def turn(self) -> None:
        """Sends the next commands, and checks their replies."""

    def hang_up(self) -> None:
        """Is called on the thread after its last turn."""

    @contextlib.contextmanager
    def timed(self) -> Iterator[None]:
        """Raises longest to the seconds that the block takes."""
        begun = time.monotonic()
        yield
        self.longest = max(self.longest, time.monotonic() - begun)

    def run(self) -> None:
        try:
            while True:
                self.turn()
                if self.pause_s > 0:
                    time.sleep(self.pause_s)
                if self.stopping:
                    break
        except Exception as error:  # the test has to know of any
            self.error = error
        self.hang_up()

    def stop(self) -> object:
        """A subclass may return what it has been promised."""
        self.stopping = True
        self.join(self.stop_s)
        check(not self.is_alive(), f"the client {self.name} does not end")
        if self.error is not None:
            raise AssertionError(f"the client {self.name} met {self.error!r}") from self.error
        return None


class Repeating(Background):
    """A Background whose turn is a function."""

    def __init__(self, work: Callable[[], object], pause_s: float = 0) -> None:
        super().__init__(work.__name__, pause_s)
        self.work = work

    def turn(self) -> None:
        self.work()


@contextlib.contextmanager
def running(*clients: Background) -> Iterator[Callable[[], bool]]:
    """Runs the clients during the block, which gets a function that says whether one has failed."""
    with contextlib.ExitStack() as stack:
        for client in clients:
            client.start()
            stack.callback(client.stop)
        yield lambda: any(client.error is not None for client in clients)
