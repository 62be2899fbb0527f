"""A Kerberos KDC and an OAuth token endpoint on loopback, and Java's key stores."""

import base64
import json
import os
import re
import select
import shutil
import socket
import ssl
import subprocess
import threading
import time
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs

import pytest
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa

from tests.support.polling import eventually

SECRET = "hunter2+secret"
"""Every password in these tests starts with hunter2, so that one search finds any in the output."""
REALM = "YAKT.TEST"
_CIPHER = "aes256-cts-hmac-sha1-96"


def _base64(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class TokenServer(ThreadingHTTPServer):
    """Issues JWTs to the client alice. The scope becomes the audience. `response` replaces all responses, and
    `next_responses` the next few. The server is also a proxy, which tunnels to ports of this machine.
    """

    def __init__(self):
        super().__init__(("127.0.0.1", 0), _TokenHandler)
        self._key = rsa.generate_private_key(65537, 2048)
        self.may_answer = threading.Event()
        self.reset()

    def reset(self):
        self.may_answer.set()
        self.lifetime_s = 600
        self.response = None
        self.next_responses = []
        self.requests = []
        self.forms = []
        self.tunnels = []

    @property
    def url(self):
        return f"http{'s' * isinstance(self.socket, ssl.SSLSocket)}://127.0.0.1:{self.server_port}/token"

    def key_set(self):
        modulus = _base64(self._key.public_key().public_numbers().n.to_bytes(256))
        return json.dumps({"keys": [{"kty": "RSA", "kid": "1", "alg": "RS256", "n": modulus, "e": "AQAB"}]})

    def token(self, audience="kafka"):
        now = int(time.time())
        claims = {"iss": "test", "sub": "alice", "aud": audience, "iat": now, "exp": now + self.lifetime_s}
        signed = ".".join(_base64(json.dumps(part).encode()) for part in ({"alg": "RS256", "kid": "1"}, claims))
        return f"{signed}.{_base64(self._key.sign(signed.encode(), padding.PKCS1v15(), hashes.SHA256()))}"


class _TokenHandler(BaseHTTPRequestHandler):
    def do_POST(self):
        server = self.server
        form = parse_qs(self.rfile.read(int(self.headers["Content-Length"])).decode())
        credentials = base64.b64decode(self.headers["Authorization"].split()[1]).decode()
        server.requests.append(credentials)
        server.forms.append(form)
        server.may_answer.wait()
        status = 401
        body = {"error": "invalid_client", "error_description": f"{credentials} is unknown"}
        if credentials == f"alice:{SECRET}" and form["grant_type"] == ["client_credentials"]:
            status = 200
            body = {"access_token": server.token(form["scope"][0])}
        response = server.next_responses.pop(0) if server.next_responses else server.response
        with suppress(OSError):
            self.wfile.write(response or f"HTTP/1.0 {status} -\r\n\r\n{json.dumps(body)}".encode())

    def do_CONNECT(self):
        self.server.tunnels.append(f"{self.path}\n{self.headers}")
        self.wfile.write(b"HTTP/1.0 200 -\r\n\r\n")
        with socket.create_connection(("127.0.0.1", self.path.rpartition(":")[2])) as far, suppress(OSError):
            other = {far: self.connection, self.connection: far}
            while data := (ready := select.select(other, [], [])[0][0]).recv(65536):
                other[ready].sendall(data)


@contextmanager
def running_token_server(certs=None):
    with TokenServer() as server:
        if certs is not None:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certs / "node1.pem", certs / "node1.key")
            server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        try:
            yield server
        finally:
            server.may_answer.set()
            server.shutdown()


class Kdc:
    """MIT's KDC, with all its files in one directory."""

    def __init__(self, directory, port):
        self.directory = directory
        self.port = port
        self.configuration = directory / "krb5.conf"
        self.configuration.write_text(
            f"[libdefaults]\ndefault_realm = {REALM}\ndns_lookup_kdc = false\ndns_lookup_realm = false\n"
            "rdns = false\n"
            f"[realms]\n{REALM} = {{\nkdc = 127.0.0.1:{port}\nkdc_listen = 127.0.0.1:{port}\n"
            f"kdc_tcp_listen = 127.0.0.1:{port}\ndatabase_name = {directory}/principals\n"
            f"key_stash_file = {directory}/stash\n}}\n[logging]\ndefault = FILE:{directory}/kdc.log\n"
        )
        self.environment = {
            "PATH": f"{os.environ['PATH']}:/usr/sbin",
            "KRB5_CONFIG": str(self.configuration),
            "KRB5_KDC_PROFILE": os.devnull,
        }

    def run(self, *command):
        subprocess.run(command, env=self.environment, cwd=self.directory, check=True, stdout=subprocess.DEVNULL)

    def add(self, principal, keytab, *options):
        self.run("kadmin.local", "addprinc", "-randkey", *options, principal)
        self.run("kadmin.local", "ktadd", "-k", keytab, principal)

    def add_with_password(self, principal, password, version):
        """The key depends only on the password, so principals can share one, as an Active Directory account's do."""
        options = ("-pw", password, "-kvno", str(version), "-e", f"{_CIPHER}:onlyrealm")
        self.run("kadmin.local", "addprinc", *options, principal)

    def write_keytab(self, keytab, *entries):
        """Append keys without asking the KDC. Each entry has the arguments of `add_with_password`."""
        script = "".join(
            f"addent -password -p {principal} -k {version} -e {_CIPHER} -s {REALM}\n{password}\n"
            for principal, password, version in entries
        )
        subprocess.check_output(["ktutil"], env=self.environment, text=True, input=f"{script}wkt {keytab}\n")

    def log(self):
        return (self.directory / "kdc.log").read_text()


@contextmanager
def running_kdc(directory, port):
    kdc = Kdc(directory, port)
    if not all(shutil.which(name, path=kdc.environment["PATH"]) for name in ("krb5kdc", "kadmin.local", "kinit")):
        pytest.skip("a KDC is needed (Debian: apt-get install krb5-kdc krb5-admin-server krb5-user)")
    pytest.importorskip("gssapi", reason="gssapi is needed: .venv/bin/pip install gssapi")
    kdc.run("kdb5_util", "create", "-s", "-P", SECRET)
    (directory / "kdc.log").touch()
    with subprocess.Popen(["krb5kdc", "-n"], env=kdc.environment) as process:
        try:
            eventually(kdc.log, lambda text: "commencing operation" in text)
            yield kdc
        finally:
            process.kill()


def keytool(directory, words):
    """Run keytool on stores with the password SECRET."""
    if shutil.which("keytool") is None:
        pytest.skip("keytool is needed (Debian: apt-get install default-jdk-headless)")
    passwords = ["-storepass", SECRET, *(["-srcstorepass", SECRET] if "-srckeystore" in words else [])]
    command = ["keytool", "-J-XX:TieredStopAtLevel=1", *words.split(), "-noprompt", *passwords]
    subprocess.run(command, cwd=directory, check=True, stdin=subprocess.DEVNULL)


def make_stores(directory, certs):
    """Write trust.jks, alice.p12, and alice.jks, whose key has the password hunter2key."""
    keytool(directory, f"-importcert -file {certs}/ca.pem -keystore trust.jks -storetype JKS")
    export = f"openssl pkcs12 -export -in {certs}/alice.pem -inkey {certs}/alice.key -certfile {certs}/ca.pem"
    subprocess.run(f"{export} -name alice -out alice.p12 -passout pass:{SECRET}".split(), cwd=directory, check=True)
    target = "-destkeystore alice.jks -deststoretype JKS -destkeypass hunter2key"
    keytool(directory, f"-importkeystore -srckeystore alice.p12 -srcalias alice {target}")


def make_server_stores(root, host):
    """Write JKS stores as in Kafka's manual, and return their properties. The CA's entry precedes that of the key,
    which has a password of its own, and a certificate from an intermediate CA.
    """
    issued = root.authority("intermediate").issue(host)
    export = f"openssl pkcs12 -export -in {issued.chain} -inkey {issued.key} -name localhost -out server.p12"
    subprocess.run([*export.split(), "-passout", f"pass:{SECRET}"], check=True)
    keytool(".", f"-importcert -alias CARoot -file {root.pem} -keystore trust.jks -storetype JKS")
    shutil.copy("trust.jks", "server.jks")
    keytool(".", "-importkeystore -srckeystore server.p12 -destkeystore server.jks -destkeypass hunter2key")
    return {
        "ssl.keystore.location": os.path.abspath("server.jks"),
        "ssl.keystore.password": SECRET,
        "ssl.key.password": "hunter2key",
        "ssl.truststore.location": os.path.abspath("trust.jks"),
        "ssl.truststore.password": SECRET,
    }


def convert_stores(instructions):
    """Run the commands that `example-config` has printed for those stores, and type their passwords."""
    for command in re.findall("nodes read PEM files: (.*)", instructions):
        subprocess.run(command, shell=True, check=True, text=True, input=f"{SECRET}\nhunter2key\n")
