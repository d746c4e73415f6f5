"""Remote access to the web page, which requires TLS and a token."""

import subprocess

import pytest
from selenium.webdriver.common.by import By

from harness.cluster import BUILD
from harness.waiting import wait_until
from browser import open_browser

PORT = 7482
SECRET = "reads-and-changes-nothing"
CONFIGURATION = """\
host: {{id: 1, name: node1}}
listen: 127.0.0.1:7455
hosts: [{{id: 1, name: node1, address: "127.0.0.1:7455", key: "{key}"}}]
secret_key_file: {directory}/secret.key
hypervisor: test:///default
images: {directory}
state: {directory}
socket: {directory}/agent.sock
guard: {{require: false, shared_memory: {directory}/guard.shm}}
hooks: {directory}/hooks.d
http: {{listen: "0.0.0.0:{port}", certificate: {directory}/certificate.pem, key: {directory}/key.pem{more}}}
"""


@pytest.fixture(name="files")
def agent_files(tmp_path):
    """Creates a key, a certificate and tokens. Returns a function that writes agentd.yaml."""
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                    "ec_paramgen_curve:prime256v1", "-nodes", "-subj", "/CN=node1", "-keyout",
                    tmp_path / "key.pem", "-out", tmp_path / "certificate.pem"],
                   check=True, capture_output=True)
    (tmp_path / "tokens").write_text(f"reader {SECRET}\n", encoding="utf-8")
    (tmp_path / "tokens").chmod(0o600)
    key = subprocess.run([BUILD / "bin" / "agentctl", "keygen", tmp_path / "secret.key"],
                         check=True, capture_output=True, text=True).stdout.strip()

    def write(more):
        file = tmp_path / "agentd.yaml"
        file.write_text(CONFIGURATION.format(key=key, directory=tmp_path, port=PORT, more=more),
                        encoding="utf-8")
        return file
    return write


def test_an_agent_refuses_to_serve_remote_clients_without_tokens(files):
    done = subprocess.run([BUILD / "bin" / "agentd", "--config", files("")], timeout=30,
                          capture_output=True, text=True, check=False)
    assert done.returncode != 0
    assert "set http.certificate, http.key and http.tokens" in done.stderr


def test_the_page_asks_for_a_token_and_then_shows_the_cluster(files, tmp_path):
    file = files(f", tokens: {tmp_path}/tokens")
    with open(tmp_path / "log", "wb") as log:
        agent = subprocess.Popen([BUILD / "bin" / "agentd", "--config", file], stdout=log,
                                 stderr=log)
    browser = open_browser("--ignore-certificate-errors")
    try:
        wait_until(lambda: b"metrics at https://" in (tmp_path / "log").read_bytes(), 30,
                   "the agent serves the page")
        browser.get(f"https://127.0.0.1:{PORT}/")
        headline, token = (browser.find_element(By.ID, name) for name in ("headline", "token"))
        wait_until(lambda: headline.text == "Token required", 20, "the page asks for a token")
        token.send_keys("something-else-altogether\n")
        wait_until(lambda: headline.text == "Invalid token", 20,
                   "the page rejects the wrong token")
        token.clear()
        token.send_keys(SECRET + "\n")
        wait_until(lambda: headline.text.startswith("Cluster healthy"), 30,
                   "the page shows the cluster")
        assert not token.is_displayed()
        assert SECRET not in (tmp_path / "log").read_text(encoding="utf-8")
    finally:
        browser.quit()
        agent.terminate()
        agent.wait(timeout=30)
