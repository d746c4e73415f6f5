"""Forwards a local port to the loopback address of a host, like `ssh -L`."""

import contextlib
import ctypes
import os
import socket
import threading

CLONE_NEWNET = 0x40000000


def connect_in(host, port):
    """Connects to 127.0.0.1:`port` in `host`. A socket stays in the namespace that created it."""
    result = []

    def inside():
        with contextlib.suppress(OSError):
            network = os.open(f"/proc/{host.pid}/ns/net", os.O_RDONLY)
            try:
                if ctypes.CDLL(None, use_errno=True).setns(network, CLONE_NEWNET) == 0:
                    result.append(socket.create_connection(("127.0.0.1", port), timeout=10))
            finally:
                os.close(network)

    thread = threading.Thread(target=inside)  # The thread never leaves the host's namespace.
    thread.start()
    thread.join()
    return result[0] if result else None


class PortForward:
    """Forwards connections from the local port `self.port` to `port` of a host.

    `listener` is a listening socket to use, which may belong to another network namespace.
    """

    def __init__(self, host, port=7480, listener=None):
        self._host, self._to = host, port
        self._listener = listener or socket.create_server(("127.0.0.1", 0))
        self.port = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self):
        """Stops accepting connections."""
        self._listener.close()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                here = self._listener.accept()[0]
                there = connect_in(self._host, self._to)
                if there is None:
                    here.close()
                    continue
                there.settimeout(None)
                for source, target in ((here, there), (there, here)):
                    threading.Thread(target=self._pump, args=(source, target), daemon=True).start()

    @staticmethod
    def _pump(source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                target.sendall(data)
        for end in (source, target):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
