"""Remote access to the web page, which requires TLS and a token."""

import subprocess

import pytest
from selenium.webdriver.common.by import By

from harness.cluster import BUILD
from harness.waiting import wait_until
from browser import open_browser

PORT = 7482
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
http: {{listen: "0.0.0.0:{port}", {tls}}}
"""


@pytest.fixture(name="files")
def agent_files(tmp_path):
    """Creates a key and a certificate. Returns a function that writes agentd.yaml."""
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                    "ec_paramgen_curve:prime256v1", "-nodes", "-subj", "/CN=node1", "-keyout",
                    tmp_path / "key.pem", "-out", tmp_path / "certificate.pem"],
                   check=True, capture_output=True)
    key = subprocess.run([BUILD / "bin" / "agentctl", "keygen", tmp_path / "secret.key"],
                         check=True, capture_output=True, text=True).stdout.strip()

    def write(tls):
        file = tmp_path / "agentd.yaml"
        file.write_text(CONFIGURATION.format(key=key, directory=tmp_path, port=PORT, tls=tls),
                        encoding="utf-8")
        return file
    return write


def test_an_agent_refuses_to_serve_remote_clients_without_tls(files):
    done = subprocess.run([BUILD / "bin" / "agentd", "--config", files("")], timeout=30,
                          capture_output=True, text=True, check=False)
    assert done.returncode != 0
    assert "set http.certificate and http.key" in done.stderr


def test_the_page_asks_for_a_token_and_then_shows_the_cluster(files, tmp_path):
    file = files(f"certificate: {tmp_path}/certificate.pem, key: {tmp_path}/key.pem")
    with open(tmp_path / "log", "wb") as log:
        agent = subprocess.Popen([BUILD / "bin" / "agentd", "--config", file], stdout=log,
                                 stderr=log)
    browser = open_browser("--ignore-certificate-errors")
    try:
        wait_until(lambda: b"metrics at https://" in (tmp_path / "log").read_bytes(), 30,
                   "the agent serves the page")
        secret = subprocess.run(
            [BUILD / "bin" / "agentctl", "--socket", tmp_path / "agent.sock", "token", "create", "a"],
            check=True, capture_output=True, text=True).stdout.strip()
        browser.get(f"https://127.0.0.1:{PORT}/")
        headline, token = (browser.find_element(By.ID, name) for name in ("headline", "token"))
        wait_until(lambda: headline.text == "Token required", 20, "the page asks for a token")
        token.send_keys("something-else-altogether\n")
        wait_until(lambda: headline.text == "Invalid token", 20,
                   "the page rejects the wrong token")
        token.clear()
        token.send_keys(secret + "\n")
        wait_until(lambda: headline.text.startswith("Cluster healthy"), 30,
                   "the page shows the cluster")
        assert not token.is_displayed()
        assert secret not in (tmp_path / "log").read_text(encoding="utf-8")
    finally:
        browser.quit()
        agent.terminate()
        agent.wait(timeout=30)
