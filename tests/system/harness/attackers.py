"""Network attacks on an agent. Each runs in its own process, with its own resource limits.

    with attack("idle", host, 10000): ...

idle       opens the given number of connections and sends nothing
garbage    sends random bytes before, in and after the greeting of the handshake
announce   announces frames of 1 GiB, and sends as much as the agent accepts
rubbish    sends invalid messages, with the key of a host
flood      sends valid messages of other hosts and clusters, with the key of a host
large      sends one message of 1 GiB and then messages at the size limit, with the key of a host

Attackers run at the lowest priority, so that a test does not measure CPU starvation.
"""

import contextlib
import ctypes
import os
import pathlib
import random
import resource
import select
import socket
import subprocess
import sys
import time

PORT = 7400
GREETING = (b"\xff" + bytes(8) + b"\x7f\x03\x01" + b"CURVE").ljust(64, b"\0")
SEEDS = pathlib.Path(__file__).parents[2] / "agent" / "corpus" / "wire"


@contextlib.contextmanager
def attack(kind, host, *arguments, key=None, server_key=""):
    """Attacks a host's agent until the block ends. `key` is the (public, secret) pair of a host."""
    command = [sys.executable, "-m", "harness.attackers", kind, host.address, *map(str, arguments)]
    directory = pathlib.Path(__file__).parents[1]
    with subprocess.Popen(["nice", "-n", "19", *command], cwd=directory, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, text=True) as process:
        # The keys go through stdin, because every user can read a command line.
        process.stdin.write("\n".join([server_key, *(key or ("", ""))]) + "\n")
        process.stdin.flush()
        try:
            assert process.stdout.readline() == "begun\n", f"the attacker {kind} did not start"
            yield process
        finally:
            process.kill()


def _announce_start():
    print("begun", flush=True)


def _idle(address, _keys, count):
    wanted = int(count)
    soft = min(wanted + 100, resource.getrlimit(resource.RLIMIT_NOFILE)[1])
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, soft))
    poll, held, opened = select.poll(), {}, 0
    _announce_start()
    while opened < wanted:
        fresh = socket.socket()
        fresh.setblocking(False)
        fresh.connect_ex((address, PORT))
        held[fresh.fileno()] = fresh
        poll.register(fresh, select.POLLRDHUP)
        opened += 1
        if opened % 50 == 0:
            for number, _ in poll.poll(5):  # Closed or refused by the agent.
                poll.unregister(number)
                held.pop(number).close()
    print("all opened", flush=True)
    time.sleep(1000)  # Keeps the remaining connections open.


def _garbage(address, _keys):
    rng = random.Random(7)
    _announce_start()
    while True:
        with socket.socket() as connection, contextlib.suppress(OSError):
            connection.settimeout(1)
            connection.connect((address, PORT))
            noise = rng.randbytes(rng.randrange(1, 4000))
            connection.sendall(rng.choice([b"", GREETING[:11], GREETING,
                                           GREETING + b"\x04\x26\x05READY",
                                           b"GET / HTTP/1.1\r\n\r\n"]) + noise)
            time.sleep(0.005)  # 200 per second, so that the test machine is not starved.


def _announce(address, _keys):
    block = bytes(1 << 20)
    _announce_start()
    while True:
        with socket.socket() as connection, contextlib.suppress(OSError):
            connection.settimeout(1)
            connection.connect((address, PORT))
            connection.sendall(GREETING + b"\x06" + (1 << 30).to_bytes(8, "big"))
            for _ in range(1024):
                connection.sendall(block)
        time.sleep(0.02)  # Also limits the CPU use.


class _Push:
    """A ZeroMQ PUSH socket. It calls libzmq directly, to avoid a dependency on python3-zmq."""

    def __init__(self, address, keys):
        server_key, public, secret = keys
        self._zmq = ctypes.CDLL("libzmq.so.5", use_errno=True)
        self._zmq.zmq_ctx_new.restype = self._zmq.zmq_socket.restype = ctypes.c_void_p
        context = ctypes.c_void_p(self._zmq.zmq_ctx_new())
        self._socket = ctypes.c_void_p(self._zmq.zmq_socket(context, 8))
        for option, text in ((50, server_key), (48, public), (49, secret)):
            self._zmq.zmq_setsockopt(self._socket, option, text.encode(), len(text) + 1)
        for option, number in ((17, 0), (28, 200), (23, 4)):  # linger, sndtimeo, sndhwm
            self._zmq.zmq_setsockopt(self._socket, option, ctypes.byref(ctypes.c_int(number)), 4)
        assert self._zmq.zmq_connect(self._socket, f"tcp://{address}:{PORT}".encode()) == 0

    def send(self, data):
        return self._zmq.zmq_send(self._socket, data, ctypes.c_size_t(len(data)), 0) >= 0


def _rubbish(address, keys):
    push, rng = _Push(address, keys), random.Random(7)
    _announce_start()
    while True:
        push.send(rng.randbytes(rng.randrange(0, 2000)))


def _flood(address, keys):
    push = _Push(address, keys)
    messages = [file.read_bytes() for file in sorted(SEEDS.iterdir())]
    _announce_start()
    while True:
        for message in messages:
            push.send(message)


def _large(address, keys):
    push = _Push(address, keys)
    largest = bytes(8 * 1024 * 1024)
    _announce_start()
    push.send(bytes(1 << 30))
    while True:
        push.send(largest)


if __name__ == "__main__":
    os.environ.pop("PYTHONPATH", None)
    KEYS = [sys.stdin.readline().rstrip("\n") for _ in range(3)]
    {"idle": _idle, "garbage": _garbage, "announce": _announce, "rubbish": _rubbish,
     "flood": _flood, "large": _large}[sys.argv[1]](sys.argv[2], KEYS, *sys.argv[3:])
