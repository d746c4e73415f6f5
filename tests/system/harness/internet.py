"""What a new cluster uses of the Internet: Debian's cloud image, DNS and a package mirror.

    with Internet(cluster.network) as internet:
        cluster.start_agents()

Everything is served at the enclosure's address. Hosts reach the real URLs of `debian-13` through a
proxy, which agents find in the environment. Guests reach the mirror only if they can resolve its
name. `tests/disks/build IMAGES cloud` makes the image and the mirror's packages.
"""

import hashlib
import http.server
import os
import pathlib
import socket
import socketserver
import ssl
import struct
import tempfile
import threading
import unittest.mock

from . import enclosure
from .cluster import IMAGES
from .network import run

PUBLISHER = "cloud.debian.org"
RELEASE = "images/cloud/trixie/latest"
IMAGE = "debian-13-generic-amd64.qcow2"
MIRROR = "mirror.example.org"


class WebHandler(http.server.SimpleHTTPRequestHandler):
    """Serves the files, also through a tunnel of a proxy's client."""

    def __init__(self, request, client, server):
        super().__init__(request, client, server, directory=server.internet.directory)

    def do_CONNECT(self):  # pylint: disable=invalid-name
        """Plays the publisher's HTTPS server."""
        self.send_response_only(200)
        self.end_headers()
        with self.server.internet.tls.wrap_socket(self.connection, server_side=True) as tunnel:
            WebHandler(tunnel, self.client_address, self.server)

    def log_message(self, *_):
        self.server.internet.requests.append(self.requestline)


class NameHandler(socketserver.BaseRequestHandler):
    """Resolves the mirror's name, and no other (RFC 1035)."""

    def handle(self):
        query, server = self.request
        end = query.index(0, 12)
        known = query[12:end].lower() == b"".join(
            bytes([len(label)]) + label for label in MIRROR.encode().split(b"."))
        answer = b""
        if known and query[end + 1:end + 3] == b"\0\1":  # The type A.
            answer = (struct.pack("!HHHIH", 0xc00c, 1, 1, 60, 4) +
                      socket.inet_aton(self.server.server_address[0]))
        header = struct.pack("!5H", 0x8180 if known else 0x8183, 1, bool(answer), 0, 0)
        server.sendto(query[:2] + header + query[12:end + 5] + answer, self.client_address)


class WebServer(socketserver.ThreadingTCPServer):
    """Unlike HTTPServer, it does not look up its own name."""

    allow_reuse_address = daemon_threads = True


class Internet:
    """`image` is the disk to publish as debian-13. `requests` has the HTTP request lines so far."""

    def __init__(self, network, image=IMAGES / "disks" / "cloud.qcow2"):
        self.requests = []
        self.directory = pathlib.Path(tempfile.mkdtemp(dir=enclosure.scratch()))
        self.directory.chmod(0o755)
        (self.directory / "debian").symlink_to(IMAGES / "disks" / "mirror")
        (self.directory / RELEASE).mkdir(parents=True)
        (self.directory / RELEASE / IMAGE).symlink_to(image)
        with open(image, "rb") as file:
            self.checksum = hashlib.file_digest(file, "sha512").hexdigest()
        self.publish_checksum(self.checksum)

        # A download runs as a user who cannot enter the scratch directory.
        self._certificate = tempfile.NamedTemporaryFile(dir="/tmp", prefix="cierzo-", suffix=".pem")
        certificate, key = self._certificate.name, str(self.directory / "tls.key")
        os.chmod(certificate, 0o644)
        run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", f"/CN={PUBLISHER}",
            "-addext", f"subjectAltName=DNS:{PUBLISHER}", "-out", certificate, "-keyout", key)
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(certificate, key)
        direct = ["localhost", "127.0.0.1", network.control, *map(network.host, range(1, 10))]
        self._environment = unittest.mock.patch.dict(
            os.environ, https_proxy=f"http://{network.control}:80", no_proxy=",".join(direct),
            CURL_CA_BUNDLE=certificate)
        self._servers = [WebServer((network.control, 80), WebHandler),
                         socketserver.UDPServer((network.control, 53), NameHandler)]

    def __enter__(self):
        for server in self._servers:
            server.internet = self
            threading.Thread(target=server.serve_forever, daemon=True).start()
        self._environment.start()
        return self

    def __exit__(self, *_):
        self._environment.stop()
        self._certificate.close()
        for server in self._servers:
            server.shutdown()
            server.server_close()

    def publish_checksum(self, checksum):
        """Replaces the publisher's checksum file."""
        (self.directory / RELEASE / "SHA512SUMS").write_text(
            f"{'0' * 128}  {IMAGE}.json\n{checksum}  {IMAGE}\n", encoding="utf-8")

    @staticmethod
    def make_key(home):
        """Gives a home directory an SSH key, and returns the path of the private key."""
        key = pathlib.Path(home, ".ssh", "id_ed25519")
        key.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(key))
        return key
