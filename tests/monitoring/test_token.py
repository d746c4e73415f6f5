"""Signing in to the web console over TLS, with a link, an account, a lab card or an API token."""

import subprocess

import pytest
from selenium.webdriver.common.by import By

from harness.cluster import BUILD
from harness.waiting import wait_until
from harness.web_console import ACCOUNTS, PASSWORD, BareAgent
from browser import open_browser


@pytest.fixture(scope="module", name="agent")
def running_agent(tmp_path_factory):
    agent = BareAgent(tmp_path_factory.mktemp("node"))
    yield agent
    agent.stop()


@pytest.fixture(scope="module", name="chromium")
def running_chromium():
    with open_browser("--ignore-certificate-errors") as browser:
        browser.implicitly_wait(30)
        yield browser


@pytest.fixture(name="browser")
def single_new_tab(chromium):
    """The browser without any session."""
    old = chromium.window_handles
    chromium.switch_to.new_window("tab")
    for handle in old:
        chromium.switch_to.window(handle)
        chromium.close()
    chromium.switch_to.window(chromium.window_handles[0])
    return chromium


def wait_for_text(browser, text):
    def shown():
        return browser.execute_script("return document.body?.innerText || ''")
    wait_until(lambda: text in shown(), 30, f"the page shows '{text}'", logs=shown)


def type_keys(browser, first_field, keys):
    """Types into the form, whose field `first_field` must have the focus."""
    field = browser.find_element(By.NAME, first_field)
    assert field == browser.switch_to.active_element
    field.send_keys(keys)


def sign_out(browser, agent):
    token = browser.execute_script("return sessionStorage.token")
    browser.find_element(By.XPATH, "//button[contains(., 'Sign out')]").click()
    browser.find_element(By.NAME, "password")
    assert agent.ask("GET /v1/session", token)[0] == 401


def test_an_agent_refuses_to_serve_remote_clients_without_tls(agent, tmp_path):
    lines = agent.config.read_text(encoding="utf-8").splitlines(keepends=True)
    file = tmp_path / "agentd.yaml"
    file.write_text("".join(line for line in lines if "/http." not in line), encoding="utf-8")
    done = subprocess.run([BUILD / "bin" / "agentd", "--config", file], timeout=30,
                          capture_output=True, text=True, check=False)
    assert done.returncode != 0
    assert "set http.certificate and http.key" in done.stderr


def test_a_link_signs_in_once_and_for_all_tabs(agent, browser):
    link = agent.agentctl("ui")
    browser.get(link)
    wait_for_text(browser, "is the leader")
    assert "code" not in browser.current_url and not browser.get_cookies()
    browser.switch_to.new_window("tab")
    browser.get(agent.url)
    wait_for_text(browser, "is the leader")
    sign_out(browser, agent)
    browser.get(link)
    wait_for_text(browser, "was already used")


def test_an_account_signs_in_and_is_asked_again_after_a_restart(agent, browser):
    browser.get(agent.url)
    type_keys(browser, "user", f"{ACCOUNTS['operator']}\twrong\n")
    wait_for_text(browser, "password is wrong")
    type_keys(browser, "password", PASSWORD + "\n")
    wait_for_text(browser, "is the leader")
    browser.refresh()
    wait_for_text(browser, ACCOUNTS["operator"])
    agent.stop()
    agent.start()
    wait_for_text(browser, "Your session has ended")


def test_an_api_token_signs_in(agent, browser):
    secret = agent.agentctl("token", "create", "a")
    browser.get(agent.url)
    browser.find_element(By.ID, "use-token").click()
    type_keys(browser, "token", "something-else-altogether\n")
    wait_for_text(browser, "token is invalid")
    type_keys(browser, "token", secret + "\n")
    wait_for_text(browser, "is the leader")
    assert secret not in agent.log()


def test_a_card_leads_a_student_to_the_consoles_of_one_seat(agent, browser):
    cards = agent.apply_lab(2)
    browser.get(cards["url"])
    type_keys(browser, "seat", f"student2\t{cards['seats'][1]['password']}\n")
    wait_for_text(browser, "student2 in art")
    assert [link.get_attribute("hash") for link in browser.find_elements(By.TAG_NAME, "a")] == [
        f"#vm=art-vm-student2&kind={kind}" for kind in ("serial", "vnc")]
    browser.get(agent.url)
    wait_for_text(browser, "student2 in art")
    sign_out(browser, agent)
