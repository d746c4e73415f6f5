"""Drives the web console in a browser. Screenshots go to build/monitoring/."""

import base64
import contextlib

from selenium.common.exceptions import WebDriverException
from selenium.webdriver import ActionChains
from selenium.webdriver.common.by import By

from harness.cluster import BUILD
from harness.port_forward import PortForward
from harness.waiting import wait_until
from browser import open_browser

SCREENSHOTS = BUILD / "monitoring"
SUBMIT = "dialog .primary"


class Page:
    """The web console of a host, in its own browser."""

    def __init__(self, cluster, host, browser, url):
        self.cluster, self.host, self.browser, self.url = cluster, host, browser, url

    def load(self, role=None):
        """Loads the page with a link of `agentctl ui`, or without a role anonymously."""
        self.browser.get("about:blank")
        self.browser.get(self.url if role is None else self.cluster.agentctl(
            self.host, "ui", "--role", role, "--url", self.url).strip())
        self.script("window.never_loaded_again = true")
        self.shows("#link", "live from")

    def script(self, text, *arguments):
        return self.browser.execute_script(text, *arguments)

    def find(self, selector):
        return self.browser.find_elements(By.CSS_SELECTOR, selector)

    def text(self, selector):
        """Returns the visible text of the matching elements."""
        return self.script("return [...document.querySelectorAll(arguments[0])]"
                           ".map((one) => one.innerText).join('\\n')", selector)

    def wait_until(self, condition, what, seconds=30):
        """Waits for a condition. A timeout says what the page shows."""
        return wait_until(condition, seconds, what, poll=0.2,
                          logs=lambda: f"{self.text('body')}\n{self.browser.get_log('browser')}")

    def shows(self, selector, *words, seconds=60):
        """Waits until the elements contain all `words`."""
        self.wait_until(lambda: all(word in self.text(selector) for word in words),
                        f"{selector} contains {words}", seconds)

    def go(self, fragment):
        """Opens a screen by its URL."""
        self.browser.execute_async_script(
            "location.hash = arguments[0]; setTimeout(arguments[1], 50)", "#/" + fragment)

    def click(self, selector):
        """Clicks an element as soon as it is there, enabled and not covered."""
        def clicked():
            with contextlib.suppress(WebDriverException):
                element = self.find(f"{selector}:not(:disabled)")[0]
                self.script("arguments[0].scrollIntoView({block: 'center'})", element)
                for menu in element.find_elements(By.XPATH, "parent::div/parent::details[@class='menu' and not(@open)]"):
                    menu.click()
                element.click()
                return True
            return False
        self.wait_until(clicked, f"{selector} is clicked")

    def tab(self, title):
        """Opens a tab of the current screen."""
        self.click("#tabs a:first-child" if title == "Summary" else f"#tabs a[href$='/{title.lower()}']")
        self.shows("#tabs [aria-current]", title)

    def press(self, *keys):
        ActionChains(self.browser).send_keys(*keys).perform()

    def fill(self, **values):
        """Types into the fields with these names, in the dialog if there is one."""
        for name, value in values.items():
            field = self.wait_until(lambda name=name: self.find(f"[name='{name}']"), name)[-1]
            if field.tag_name != "select":
                field.clear()
            field.send_keys(str(value))

    def choose(self, **values):
        """Selects the options with these values, as soon as they are offered."""
        for name, value in values.items():
            selector = f"[name='{name}'] option[value='{value}']"
            option = self.wait_until(lambda selector=selector: self.find(selector), selector)[-1]
            self.script("arguments[0].selected = true; arguments[0].parentNode"
                        ".dispatchEvent(new Event('input', {bubbles: true}))", option)

    def value(self, name):
        return self.find(f"[name='{name}']")[-1].get_property("value")

    def refuses(self, name, value):
        """Types a bad value. The form must keep it, show an error beside it, and not submit."""
        self.fill(**{name: value})
        self.shows("form .preview", "Check the marked fields")
        assert self.text(f"[name='{name}'] ~ .field-error"), self.text("form")
        assert self.value(name) == value and self.find("form .primary:disabled")

    def begin(self, action, **values):
        """Clicks the first button of an action, and fills in its dialog."""
        self.click(f"[data-action={action}]")
        self.fill(**values)

    def confirm(self, name=None):
        """Submits the dialog. With `name`, it checks that nothing less than the name will do."""
        if name:
            self.fill(confirmation=name[:-1] + "\n")
            assert not self.find(SUBMIT)[0].is_enabled()
            self.fill(confirmation=name)
        self.click(SUBMIT)
        self.wait_until(lambda: not self.find("dialog"), "the dialog has closed", 60)

    def plan(self, manifest):
        """Replaces the text of the editor, and asks for its plan."""
        editor = self.wait_until(lambda: self.find(".CodeMirror"), "the editor has loaded")[0]
        self.script("arguments[0].CodeMirror.setValue(arguments[1])", editor, manifest)
        self.click("#make-plan")

    def screenshot(self, name):
        """Saves the screen at the widths of a phone and a desktop, and checks that it fits both."""
        SCREENSHOTS.mkdir(exist_ok=True)
        command = self.browser.execute_cdp_cmd
        for suffix, width, height in (("-phone", 360, 1400), ("", 1360, 1000)):
            command("Emulation.setDeviceMetricsOverride",
                    {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False})
            self.script("document.getElementById('page').scrollTo(0, 0)")
            (SCREENSHOTS / f"{name}{suffix}.png").write_bytes(
                base64.b64decode(command("Page.captureScreenshot", {})["data"]))
            assert self.script("return document.getElementById('page').scrollWidth") <= width, name


@contextlib.contextmanager
def page_of(cluster, host, role=None):
    """Opens a host's page. Checks at the end that it had no script error and no reload."""
    with contextlib.closing(PortForward(host)) as forward, \
            open_browser("--hide-scrollbars", "--force-prefers-reduced-motion") as browser:
        page = Page(cluster, host, browser, f"http://127.0.0.1:{forward.port}")
        page.load(role)
        yield page
        assert page.script("return window.never_loaded_again")
        assert not [entry["message"] for entry in browser.get_log("browser")
                    if entry["level"] == "SEVERE" and entry["source"] != "network"]
