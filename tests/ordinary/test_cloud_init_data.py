"""Copies and new images of a guest with the real cloud-init."""

import itertools
import socket
import threading

import pytest

from harness import samples
from harness.internet import Internet
from harness.joined import JoinedCluster

SECONDS = 900
MANIFEST = """\
generic:
  notes:
    ensure: running
    vm_mem: 640M
    guest_setup: cloud-init
    user_data: {user_data}
    vm:
      ip: 10.77.1.10
      image: {image}
      volumes: {{data: {{size: 64M, mount: /srv/notes}}}}
"""
# The service stores a line and acknowledges it. cloud-init has more to do
# after it has started the service.
USER_DATA = """\
#cloud-config
ssh_genkeytypes: [ed25519]
write_files:
  - {path: /srv/notes/lines, content: ""}
  - path: /etc/systemd/system/notes.service
    content: |
      [Service]
      WorkingDirectory=/srv/notes
      ExecStart=/usr/bin/python3 /opt/notes.py
      [Install]
      WantedBy=multi-user.target
  - path: /opt/notes.py
    content: |
      import socket
      server = socket.create_server(("", 7000))
      while True:
          with server.accept()[0] as client, open("lines", "ab", 0) as file:
              file.write(client.recv(100))
              client.send(b"stored")
runcmd:
  - systemctl enable --now notes
  - sleep 10
"""


@pytest.fixture(scope="module", name="cluster")
def host_with_the_service():
    with JoinedCluster(hosts=1) as cluster, Internet(cluster.network):
        cluster.form("--dns", cluster.network.control)
        agentctl(cluster, "image", "import", "debian-13")
        apply(cluster, "debian-13.qcow2")
        yield cluster


def agentctl(cluster, *words):
    return cluster.agentctl(cluster.host(1), *words, seconds=SECONDS)


def apply(cluster, image):
    user_data = samples.write(cluster, "user-data", USER_DATA)
    samples.apply(cluster, cluster.host(1),
                  MANIFEST.format(user_data=user_data, image=image),
                  seconds=SECONDS)


def shell(cluster, name, command):
    return agentctl(cluster, "exec", name, "--", "sh", "-ec", command)


def test_a_clone_has_its_own_machine_id(cluster):
    original = shell(cluster, "notes", "cat /etc/machine-id")
    agentctl(cluster, "clone", "notes", "copy", "--first-address",
             "10.77.1.11")
    own = shell(cluster, "copy", "cat /etc/machine-id")
    assert len(own) == len(original) and own != original
    assert own.strip() in shell(
        cluster, "copy", "busctl call org.freedesktop.systemd1 / "
        "org.freedesktop.DBus.Peer GetMachineId")
    assert "of the copy" in shell(
        cluster, "copy", "logger of the copy; journalctl --sync; "
        "journalctl -n 50")
    assert shell(cluster, "notes", "cat /etc/machine-id") == original
    agentctl(cluster, "delete", "copy", "--yes")


def test_no_acknowledged_write_is_lost_with_a_new_image(cluster):
    stored, done = [], threading.Event()

    def write():
        for number in itertools.count():
            if done.wait(0.3):
                return
            try:
                with socket.create_connection(("10.77.1.10", 7000), 1) as to:
                    to.sendall(f"{number}\n".encode())
                    if to.recv(10) == b"stored":
                        stored.append(str(number))
            except OSError:
                pass

    def await_a_write():
        count = len(stored)
        cluster.wait_until(lambda: len(stored) > count, 60, "it stores a line")

    agentctl(cluster, "image", "import", "--name", "new.qcow2", "debian-13")
    client = threading.Thread(target=write)
    client.start()
    try:
        await_a_write()
        apply(cluster, "new.qcow2")
        await_a_write()
    finally:
        done.set()
        client.join()
    lines = shell(cluster, "notes", "cat /srv/notes/lines").split()
    assert set(stored) <= set(lines)
