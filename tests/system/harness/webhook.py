"""A cluster with a receiver for its notifications."""

import contextlib
import http.server
import json
import threading

from . import samples
from .cluster import Cluster


class Titles(list):
    """The titles of the messages. `bodies` has the whole messages."""

    def __init__(self):
        super().__init__()
        self.bodies = []


class Webhook(http.server.BaseHTTPRequestHandler):
    """Keeps the title of each message."""

    def do_POST(self):  # pylint: disable=invalid-name
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.titles.bodies.append(body)
        self.server.titles.append(body["title"])
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def webhook(cluster):
    """Yields the URL of a webhook, and the titles that it has received."""
    with http.server.ThreadingHTTPServer((cluster.network.control, 8080), Webhook) as web:
        web.titles = Titles()
        threading.Thread(target=web.serve_forever, daemon=True).start()
        try:
            yield f"http://{cluster.network.control}:8080/hook", web.titles
        finally:
            web.shutdown()


@contextlib.contextmanager
def cluster_with_webhook(**options):
    """Yields a running cluster, the URL of a webhook, and the titles that it has received."""
    with Cluster(types=[samples.TYPES], **options) as cluster, webhook(cluster) as (url, titles):
        cluster.start_agents()
        cluster.wait_until_online()
        yield cluster, url, titles
