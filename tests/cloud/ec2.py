"""An emulated EC2: moto with signature and IAM checks, behind a proxy that adds what moto lacks.

The proxy makes client tokens idempotent, limits user data, and injects faults. A watcher boots a
guest for each instance (guests.py), and terminates the instance when its guest powers off. Cierzo's
key has exactly the IAM policy of the manual.
"""

import base64
import http.client
import http.server
import json
import os
import re
import subprocess
import threading
import time
import urllib.parse

from harness import enclosure
from harness.cluster import BUILD, REPOSITORY
from harness.network import run
from harness.waiting import wait_until

import guests

MOTO = BUILD / "cloud" / "moto" / "bin" / "moto_server"
MOTO_PORT, PORT = 5000, 8773
PUBLIC = "54.214.0.0/16"  # moto's public addresses.
REGION = "us-east-1"
NO_GUEST = "ami-empty"  # Its instances have no guest.


def manual_policy():
    """Returns the IAM policy that the manual recommends."""
    text = (REPOSITORY / "docs" / "guides" / "cloud-overflow.md").read_text(encoding="utf-8")
    return json.loads(re.search(r"```json\n(.*?)```", text, re.DOTALL).group(1))


def allowing(*actions):
    """Returns a policy that allows these actions on everything."""
    return {"Version": "2012-10-17",
            "Statement": [{"Effect": "Allow", "Action": list(actions), "Resource": "*"}]}


def error(status, code, message):
    """Returns an error response of EC2."""
    return status, (f"<Response><Errors><Error><Code>{code}</Code><Message>{message}</Message>"
                    "</Error></Errors></Response>").encode()


def field(name, text):
    """Returns the text of the first XML element of that name."""
    return re.search(f"<{name}>([^<]*)</{name}>", text).group(1)


class Ec2:
    """The emulator. Tests set these attributes to inject faults:

    throttled     the number of further calls that are throttled
    full          the instance types without capacity
    announced     the IDs of the spot instances whose interruption is announced
    denied_keys   the key IDs whose requests are refused
    silenced_keys the key IDs whose requests have their effect, but get no response
    invisible     for how many seconds a new instance is neither listed nor found
    before, after functions of an action's name, called around its effect. If one returns true, the
                  connection is closed without a response.
    """

    def __init__(self, cluster):
        self.cluster = cluster
        self.directory = enclosure.scratch() / f"ec2-{time.monotonic_ns()}"
        self.directory.mkdir()
        self.endpoint = f"http://{cluster.network.control}:{PORT}"
        self.calls = []  # (monotonic time, parameters) of every request.
        self.heal()
        self._launches = {}  # By token: the request, the response, the ID, and when it is visible.
        self._guests = {}
        self._lock = threading.RLock()
        self._closing = threading.Event()
        run("ip", "route", "replace", "local", PUBLIC, "dev", "lo")
        for host in cluster.hosts:
            self.add_route(host)
        self._start_moto()
        self._server = http.server.ThreadingHTTPServer((cluster.network.control, PORT), self._handler())
        for work in (self._server.serve_forever, self._watch):
            threading.Thread(target=work, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._closing.set()
        self._server.shutdown()
        self._server.server_close()
        with self._lock:
            for process in (self._moto, *self._guests.values()):
                process.kill()
                process.wait()

    def heal(self):
        """Ends all faults."""
        self.throttled, self.full, self.invisible = 0, set(), 0
        self.announced, self.denied_keys, self.silenced_keys = set(), set(), set()
        self.before = self.after = lambda action: False

    def add_route(self, host):
        """Lets a host reach the public addresses. A boot removes the route."""
        host.run("ip", "route", "replace", PUBLIC, "via", self.cluster.network.control)

    # The account

    def _start_moto(self):
        images = [{"ami_id": name, "name": name, "state": "available", "public": True,
                   "owner_id": "amazon", "root_device_type": "ebs", "root_device_name": "/dev/xvda",
                   "architecture": "x86_64", "virtualization_type": "hvm", "hypervisor": "xen"}
                  for name in (*guests.IMAGES, NO_GUEST)]
        (self.directory / "images.json").write_text(json.dumps(images), encoding="utf-8")
        settings = {"INITIAL_NO_AUTH_ACTION_COUNT": "3", "MOTO_ENABLE_AMI_VALIDATION": "true",
                    "MOTO_AMIS_PATH": str(self.directory / "images.json")}
        with open(self.directory / "moto.log", "wb") as log:
            self._moto = subprocess.Popen([MOTO, "-H", "127.0.0.1", "-p", str(MOTO_PORT)],
                                          env=os.environ | settings, stdout=log, stderr=log)
        wait_until(lambda: run("curl", "-s", f"http://127.0.0.1:{MOTO_PORT}/moto-api/"), 60,
                   "moto listens", poll=0.5)
        self._admin = ("none", "none")  # The first three calls need no valid signature.
        self._admin = self.add_user("admin", allowing("*"))
        self.key = self.add_user("cierzo", manual_policy())
        self.subnets = re.findall("<subnetId>([^<]*)", self.call(Action="DescribeSubnets"))[:2]
        self.group = field("groupId", self.call(Action="DescribeSecurityGroups"))

    def call(self, service="ec2", **parameters):
        """Calls moto as the account's administrator, without the proxy."""
        form = {"Version": "2016-11-15" if service == "ec2" else "2010-05-08", **parameters}
        return run("curl", "-sS", "--fail-with-body", "--aws-sigv4", f"aws:amz:{REGION}:{service}",
                   "-u", ":".join(self._admin), "-d", urllib.parse.urlencode(form),
                   f"http://127.0.0.1:{MOTO_PORT}/")

    def add_user(self, name, policy):
        """Creates an IAM user, and returns the ID and the secret of its key."""
        self.call("iam", Action="CreateUser", UserName=name)
        self.set_policy(name, policy)
        key = self.call("iam", Action="CreateAccessKey", UserName=name)
        return field("AccessKeyId", key), field("SecretAccessKey", key)

    def set_policy(self, user, policy):
        """Replaces a user's policy."""
        self.call("iam", Action="PutUserPolicy", UserName=user, PolicyName="policy",
                  PolicyDocument=json.dumps(policy))

    def add_arguments(self, *options, key=None, name="aws", endpoint=None, subnets=None):
        """Returns the arguments of `agentctl cloud add`."""
        key_id, secret = key or self.key
        file = self.directory / "credentials"
        file.write_text(f"[default]\naws_access_key_id = {key_id}\naws_secret_access_key = {secret}\n",
                        encoding="utf-8")
        return ["cloud", "add", name, "--region", REGION, "--endpoint", endpoint or self.endpoint,
                "--subnet", ",".join(subnets or self.subnets), "--security-group", self.group,
                "--credentials", file, *options]

    def add_cloud(self, *options):
        """Adds or changes the cloud `aws`."""
        return self.cluster.agentctl(self.cluster.leader(), *self.add_arguments(*options))

    def launch_stray(self, **tags):
        """Launches an instance that Cierzo does not know, and returns its ID."""
        parameters = {"TagSpecification.1.ResourceType": "instance"}
        for number, (key, value) in enumerate(tags.items(), 1):
            parameters |= {f"TagSpecification.1.Tag.{number}.Key": key,
                           f"TagSpecification.1.Tag.{number}.Value": value}
        return field("instanceId", self.call(Action="RunInstances", ImageId=NO_GUEST, MinCount=1,
                                             MaxCount=1, **parameters))

    def terminate(self, instance):
        """Terminates an instance, as the console or a spot interruption does."""
        self.call(Action="TerminateInstances", **{"InstanceId.1": instance})
        self._end_guest(instance)

    def instances(self):
        """Maps the ID of each instance that is not terminated to its Name tag."""
        listing = self.call(Action="DescribeInstances", **{
            "Filter.1.Name": "instance-state-name", "Filter.1.Value.1": "running"})
        parts = re.split("<reservationId>", listing)[1:]
        return {field("instanceId", part): "".join(re.findall(r"<key>Name</key>\s*<value>([^<]*)", part))
                for part in parts}

    def names(self):
        """The sorted names of the instances that are not terminated."""
        return sorted(self.instances().values())

    def consoles(self):
        """The ends of the guests' consoles."""
        return guests.consoles(self.directory)

    # The proxy

    def _handler(self):
        ec2 = self

        class Handler(http.server.BaseHTTPRequestHandler):
            """Serves one request."""

            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                response = ec2._serve(self.headers, body)
                if response is None:
                    return
                try:
                    self.send_response(response[0])
                    self.send_header("Content-Length", str(len(response[1])))
                    self.end_headers()
                    self.wfile.write(response[1])
                except ConnectionError:  # The leader was killed.
                    pass

            def log_message(self, *_):
                pass

        return Handler

    @staticmethod
    def _forward(headers, body):
        """Sends the request on unchanged, because the signature covers its Host header and body."""
        connection = http.client.HTTPConnection("127.0.0.1", MOTO_PORT, timeout=60)
        connection.request("POST", "/", body, dict(headers))
        response = connection.getresponse()
        return response.status, response.read()

    def _serve(self, headers, body):
        parameters = dict(urllib.parse.parse_qsl(body.decode()))
        action = parameters["Action"]
        self.calls.append((time.monotonic(), parameters))
        if self.before(action):
            return None
        key_id = re.search("Credential=([^/]*)", headers["Authorization"]).group(1)
        if key_id in self.denied_keys:
            return error(401, "AuthFailure", "The credentials could not be validated")
        with self._lock:
            hidden = [launch["id"] for launch in self._launches.values() if time.monotonic() < launch["visible"]]
            if self.throttled > 0:
                self.throttled -= 1
                return error(503, "RequestLimitExceeded", "Request limit exceeded.")
            if action == "RunInstances" and "DryRun" not in parameters:
                response = self._run_instances(parameters, headers, body)
            elif parameters.get("InstanceId.1") in hidden:
                response = error(400, "InvalidInstanceID.NotFound", "The ID does not exist")
            else:
                response = self._forward(headers, body)
            if action == "TerminateInstances" and response[0] == 200:
                self._end_guest(parameters["InstanceId.1"])
            for instance in hidden if action == "DescribeInstances" else ():
                # The driver skips an entry without an ID.
                response = response[0], response[1].replace(instance.encode(), b"")
            if response[0] == 200:
                response = 200, self._add_spot_state(action, response[1].decode()).encode()
        return None if self.after(action) or key_id in self.silenced_keys else response

    def _add_spot_state(self, action, text):
        """moto makes no spot request for RunInstances, and never announces an interruption."""
        if action == "DescribeSpotInstanceRequests":
            items = "".join("<item><status><code>marked-for-termination</code></status>"
                            f"<instanceId>{instance_id}</instanceId></item>"
                            for instance_id in self.announced)
            return f"<{action}Response><spotInstanceRequestSet>{items}</spotInstanceRequestSet></{action}Response>"
        for launch in self._launches.values():
            if b"MarketType=spot" in launch["request"]:
                element = f"<instanceId>{launch['id']}</instanceId>"
                text = text.replace(element, element + "<instanceLifecycle>spot</instanceLifecycle>")
        return text

    def _run_instances(self, parameters, headers, body):
        if earlier := self._launches.get(parameters["ClientToken"]):
            if earlier["request"] != body:
                return error(400, "IdempotentParameterMismatch", "The parameters differ")
            if earlier["id"] not in self.instances():
                return error(400, "IdempotentInstanceTerminated", "The instance is terminated")
            return earlier["response"]
        user_data = base64.b64decode(parameters["UserData"])
        if len(user_data) > 16384:
            return error(400, "InvalidParameterValue", "User data is limited to 16384 bytes")
        if parameters["InstanceType"] in self.full:
            return error(500, "InsufficientInstanceCapacity", "There is no capacity in this zone.")
        response = self._forward(headers, body)
        if response[0] != 200:
            return response
        text = response[1].decode()
        instance = field("instanceId", text)
        self._launches[parameters["ClientToken"]] = {
            "request": body, "response": response, "id": instance,
            "visible": time.monotonic() + self.invisible}
        if parameters["ImageId"] in guests.IMAGES:
            assert parameters["InstanceInitiatedShutdownBehavior"] == "terminate"
            self._guests[instance] = guests.boot(self.cluster, self.directory / instance,
                                                 parameters["ImageId"], field("ipAddress", text), user_data)
        return response

    # The watcher

    def _end_guest(self, instance):
        with self._lock:
            if guest := self._guests.pop(instance, None):
                guest.kill()
                guest.wait()

    def _watch(self):
        while not self._closing.wait(0.2):
            with self._lock:
                for instance, guest in list(self._guests.items()):
                    if guest.poll() is not None and not self._closing.is_set():
                        self.terminate(instance)
