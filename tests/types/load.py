"""HTTP clients that count failed requests."""

import threading
import time
import urllib.request


class Load:
    """Threads that request `url` repeatedly during a `with` block.

    They pause between requests, to leave CPU time to the emulated guest agents. A request fails on
    a connection error, an HTTP error, or a timeout of 15 s.
    """

    def __init__(self, url, clients=2):
        self.url, self.clients = url, clients
        self.served, self.failures, self.longest = 0, [], 0.0
        self._lock = threading.Lock()
        self._done = threading.Event()
        self._threads = [threading.Thread(target=self._run, daemon=True) for _ in range(clients)]

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self._done.set()
        for thread in self._threads:
            thread.join()

    def _visit(self):
        with urllib.request.urlopen(self.url, timeout=15) as answer:
            answer.read()

    def _run(self):
        while not self._done.wait(0.2):
            since = time.monotonic()
            failure = None
            try:
                self._visit()
            except OSError as error:  # Includes HTTPError and URLError.
                failure = repr(error)
            took = time.monotonic() - since
            with self._lock:
                self.longest = max(self.longest, took)
                if failure is None:
                    self.served += 1
                else:
                    self.failures.append(failure)

    def __str__(self):
        return (f"{self.served} visits served, {len(self.failures)} failed, "
                f"the longest took {self.longest:.1f} s")
