"""Checks the web site that `tests/run manual` has built from docs. No VM runs."""

import hashlib
import html.parser
import pathlib
import re
import shutil
import subprocess
import sys
import urllib.parse

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.support.wait import WebDriverWait

REPOSITORY = pathlib.Path(__file__).resolve().parents[2]
DOCS = REPOSITORY / "docs"
SITE = REPOSITORY / "build" / "manual"
GETTING_STARTED_WORDS_MAX = 3000


class Page(html.parser.HTMLParser):
    """The anchors, the references and the prose of a built page."""

    def __init__(self, path):
        super().__init__()
        self.anchors, self.references, self.prose, self._in_code = set(), [], "", False
        self.feed(path.read_text("utf-8"))

    def handle_starttag(self, tag, attrs):
        self._in_code |= tag == "code"
        self.prose += "<>"  # The text of an element, such as a numbered heading, does not begin a line.
        self.anchors.update(value for name, value in attrs if name == "id")
        self.references += [(tag, value) for name, value in attrs if name in ("href", "src", "action")]

    def handle_endtag(self, tag):
        self._in_code &= tag != "code"

    def handle_data(self, data):
        self.prose += "CODE" if self._in_code else data


@pytest.fixture(scope="module", name="pages")
def built_pages():
    """Maps the path of each built page to its content."""
    found = {path: Page(path) for path in SITE.rglob("*.html")}
    assert len(found) > len(list(DOCS.rglob("*.md"))), "a page or the search was not built"
    return found


def test_every_link_and_anchor_exists(pages):
    broken = []
    for path, page in pages.items():
        for _, reference in page.references:
            url = urllib.parse.urlsplit(reference)
            target = (path.parent / url.path).resolve() if url.path else path
            exists = target.is_file() and target.is_relative_to(SITE)
            if not url.scheme and not (exists and (not url.fragment or url.fragment in pages[target].anchors)):
                broken.append(f"{path.relative_to(SITE)}: {reference}")
    assert not broken


def test_nothing_is_loaded_from_the_network(pages):
    assert not [(path, reference) for path, page in pages.items() for tag, reference in page.references
                if tag != "a" and urllib.parse.urlsplit(reference).netloc]
    assert not [path for path in SITE.rglob("*.css") if re.search(r"url\(|@import", path.read_text("utf-8"))]


def test_no_markdown_is_shown_as_text(pages):
    """Python-Markdown leaves a table, a list or a link as text if only GitHub understands it."""
    assert not [(path.name, found[0]) for path, page in pages.items()
                if (found := re.search(r"(?m)(\|---|```|\]\(|\*\*\w|^ *(-|\d\.) \S).*", page.prose))]


def test_the_search_works_without_a_web_server(monkeypatch):
    monkeypatch.syspath_prepend(REPOSITORY / "tests" / "monitoring")
    from browser import open_browser
    with open_browser("--host-resolver-rules=MAP * ~NOTFOUND") as browser:
        browser.get((SITE / "guides" / "backups.html").as_uri())
        browser.find_element(By.NAME, "q").send_keys("the split brain of two hosts\n")
        WebDriverWait(browser, 60).until(lambda _: browser.find_elements(By.CSS_SELECTOR, "#results a"))[0].click()
        assert browser.current_url.endswith("/guides/hosts.html#two-hosts-avoid-split-brain")
        assert not browser.get_log("browser")


@pytest.mark.parametrize("page, text, error", [
    ("unlisted.md", "# Unlisted", "does not list unlisted.md"),
    ("listed.md", "[a page](missing.md)", "missing.md"),
    ("listed.md", "[a source file](../agent/missing.cpp)", "missing.cpp")])
def test_the_build_is_strict(tmp_path, page, text, error):
    docs = tmp_path / "docs"
    shutil.copytree(DOCS / "site", docs / "site")
    for name, content in {"README.md": "# Manual\n\n## Pages\n\n- [Listed](listed.md)\n", "listed.md": "", page: text}.items():
        (docs / name).write_text(content, "utf-8")
    built = subprocess.run([sys.executable, "-m", "mkdocs", "build", "--config-file", docs / "site" / "mkdocs.yml"],
                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    assert built.returncode != 0 and error in built.stdout and "strict mode" in built.stdout, built.stdout


def test_each_picture_was_drawn_from_its_current_source():
    sources = list(DOCS.glob("diagrams/*.dot"))
    assert sources
    for source in sources:
        picture = (DOCS / "images" / f"{source.stem}.svg").read_text("utf-8")
        assert hashlib.sha256(source.read_bytes()).hexdigest() in picture, "run docs/diagrams/render"


def test_getting_started_is_short():
    """The count includes the commands and their output."""
    assert len((DOCS / "getting-started.md").read_text("utf-8").split()) <= GETTING_STARTED_WORDS_MAX
