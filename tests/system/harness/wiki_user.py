"""A person who is logged in to the MediaWiki of docs/guides/web-sites.md."""

import contextlib
import http.client
import json
import ssl
import threading
import urllib.parse
import urllib.request

API = "https://10.77.1.10/api.php"


class WikiUser:
    """Uses only HTTPS. `saved` has the titles of the pages that the wiki has acknowledged."""

    def __init__(self, certificate):
        context = ssl.create_default_context(cafile=certificate)
        self._browser = urllib.request.build_opener(urllib.request.HTTPSHandler(context=context),
                                                    urllib.request.HTTPCookieProcessor())
        self.saved, self._attempts = [], 0
        token = self.ask(action="query", meta="tokens", type="login")["query"]["tokens"]["logintoken"]
        login = self.ask(action="login", lgname="Admin", lgpassword="change this password", lgtoken=token)
        assert login["login"]["result"] == "Success", login
        self._token = self.ask(action="query", meta="tokens")["query"]["tokens"]["csrftoken"]

    def ask(self, **fields):
        """Posts a request, which no balancer repeats. Raises OSError if it fails."""
        try:
            with self._browser.open(API, urllib.parse.urlencode({**fields, "format": "json"}).encode(), 300) as response:
                answer = json.load(response)
        except (ValueError, http.client.HTTPException) as error:
            raise OSError(repr(error)) from error
        if "error" in answer:
            raise OSError(answer["error"])
        return answer

    def wiki_name(self):
        """Returns the name that one of the servers has for the wiki."""
        return self.ask(action="query", meta="siteinfo")["query"]["general"]["sitename"]

    def missing_pages(self):
        """Returns the saved pages that the wiki lacks."""
        pages = self.ask(action="query", list="allpages", aplimit="max")["query"]["allpages"]
        return set(self.saved) - {page["title"] for page in pages}

    @contextlib.contextmanager
    def editing(self):
        """Saves one page after another during the block. Yields the list of the errors."""
        errors, done = [], threading.Event()

        def edit():
            while not done.wait(0.5):
                self._attempts += 1
                title = f"Page {self._attempts}"
                try:
                    self.ask(action="edit", title=title, text=title, token=self._token, assertuser="Admin")
                    self.saved.append(title)
                except OSError as error:
                    errors.append(f"{title}: {error}")
        editor = threading.Thread(target=edit)
        editor.start()
        try:
            yield errors
        finally:
            done.set()
            editor.join()
