"""Drives the console document in a browser."""

import secrets

from selenium.webdriver import ActionChains
from selenium.webdriver.common.by import By

from harness.replication import Instance
from harness.waiting import wait_until


class Console:
    """The console in the browser's current tab. Each method switches to that tab."""

    def __init__(self, browser):
        self.browser, self.tab = browser, browser.current_window_handle

    @classmethod
    def open(cls, browser, base_url, vm, kind="serial"):
        """Opens a console in a new tab, which inherits the session of the current one."""
        url = f"{base_url.rstrip('/')}/ui/console.html#vm={vm}&kind={kind}"
        return cls.opened_by(browser, lambda: browser.execute_script("open(arguments[0])", url))

    @classmethod
    def opened_by(cls, browser, action):
        """Returns the console in the tab that `action` opens, such as the `click` of a link."""
        before = set(browser.window_handles)
        action()
        tabs = wait_until(lambda: set(browser.window_handles) - before, 30, "a tab has opened")
        browser.switch_to.window(tabs.pop())
        return cls(browser)

    def evaluate(self, expression):
        """Returns the value of a JavaScript expression."""
        self.browser.switch_to.window(self.tab)
        return self.browser.execute_script(f"return {expression}")

    def state(self):
        """The line that says whether the console is connected."""
        return self.evaluate("document.getElementById('state')?.textContent ?? ''")

    def text(self):
        """The visible lines of a serial console."""
        rows = self.evaluate("[...document.querySelectorAll('.xterm-rows > div')]"
                             ".map((row) => row.textContent)")
        return "\n".join(row.replace("\xa0", " ").rstrip() for row in rows).rstrip()

    def has_picture(self):
        """True if a graphical console has drawn its first pixel."""
        return self.evaluate("[...document.querySelectorAll('#display canvas')].some((canvas) => "
                             "canvas.getContext('2d').getImageData(0, 0, 1, 1).data[3] > 0)")

    def wait_until(self, condition, what, seconds=60):
        """Waits for a condition. A timeout says what the console shows."""
        try:
            wait_until(condition, seconds, what)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.state()}\n{self.text()}") from None

    def wait_for_state(self, words):
        self.wait_until(lambda: words in self.state(), f"the console says {words!r}")

    def wait_until_connected(self, host=""):
        self.wait_for_state(f"Connected on {host}")

    def wait_for_text(self, words):
        self.wait_until(lambda: words in self.text(), f"the terminal shows {words!r}")

    def wait_for_prompt(self, ending):
        """Presses Enter until the last line has this ending."""
        self.wait_until(lambda: self.text().endswith(ending) or self.type("\n"), "a prompt")

    def type(self, text):
        """Presses keys. A console takes the focus when it connects."""
        self.browser.switch_to.window(self.tab)
        ActionChains(self.browser).send_keys(text).perform()

    def click(self, label):
        """Clicks a button or a link."""
        self.browser.switch_to.window(self.tab)
        self.browser.find_element(By.XPATH, f"(//button|//a)[.='{label}']").click()

    def close(self):
        """Closes the tab, and switches to the first one."""
        self.browser.switch_to.window(self.tab)
        self.browser.close()
        self.browser.switch_to.window(self.browser.window_handles[0])


def serve_serial_port(guest, entry="askfirst:-/bin/sh"):
    """Makes the init of a small image run a program on the serial port, unless it has one."""
    guest.shell("grep -q ^ttyS0 /etc/inittab || "
                f"{{ echo 'ttyS0::{entry}' >>/etc/inittab; kill -HUP 1; }}")


def check_serial(console, cluster, vm):
    """Runs a command in the shell of a serial console, and reads its result."""
    serve_serial_port(Instance(cluster, vm))
    console.wait_until_connected()
    console.wait_for_prompt("#")
    word = secrets.token_hex(3)
    console.type(f"\necho {word}-$((6 * 7))\n")
    console.wait_for_text(f"{word}-42")


def record_keys(guest):
    """Starts to copy the events of the guest's keyboard to a new file."""
    guest.shell("device=$(grep -l keyboard /sys/class/input/event*/device/name | cut -d/ -f5); "
                "exec 3</dev/input/$device; rm -f /tmp/keys; cat <&3 >/tmp/keys 2>&1 &")


def read_keys(guest):
    """Returns the code of each recorded key, with 1 for a press and 0 for a release."""
    events = [map(int, line.split()[8:11])  # The type, code and value of a struct input_event.
              for line in guest.shell("od -An -v -tu2 -w24 /tmp/keys").splitlines()]
    return [(code, value) for kind, code, value in events if kind == 1 and value < 2]


def check_screen(console, cluster, vm):
    """Waits for the picture of a graphical console, and checks that two keys reach the VM."""
    guest = Instance(cluster, vm)
    record_keys(guest)
    console.wait_until_connected()
    console.wait_until(console.has_picture, "the screen is drawn")
    console.type("hi")
    console.wait_until(lambda: len(read_keys(guest)) >= 4, "the guest has the keys", 30)
    assert read_keys(guest) == [(35, 1), (35, 0), (23, 1), (23, 0)], "H and I were typed"
