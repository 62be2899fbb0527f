"""Replaces one controller as an operator would: with `yakt example-config --from-kafka`, and then `yakt serve`."""

import json
import os
import re
import shutil
import tomllib
from pathlib import Path

from tests.support.kafka_defaults import CONTROLLER
from yakt.cli import main
from yakt.ops.migration import delegation_tokens
from yakt.ops.migration.kafka_properties import LINE_PORT, PEER_PORT

PROPERTIES = Path("controller.properties")
FIRST_ID = 3000
"""Kafka's harness numbers its controllers from here."""
WITHOUT_LOGINS = "PlaintextAdminIntegrationTest"
"""This class needs no `ignore_acls`, and expects the SECURITY_DISABLED of nodes without [access]."""


def run(connection):
    """Serve until SIGTERM. Node.java names the directories and the test, and reads all output."""
    home, formatted, test = connection.makefile().readline().rstrip("\n").split("\t")
    os.chdir(home)
    os.dup2(connection.fileno(), 1)
    os.dup2(connection.fileno(), 2)

    # The observer needs the original directory for its own copy of the log.
    if not Path("data").exists():
        shutil.copytree(formatted, "data")
    for converted_store in Path().glob("*.pem"):
        converted_store.chmod(0o600)
    for previous in (*Path().glob("node*.toml"), *Path().glob("node*.token-key")):
        previous.unlink()
    delegation_tokens.KEY_DIRECTORY = Path.cwd()  # The key is used where it is written.
    if main(["example-config", "--from-kafka", str(PROPERTIES)]):
        return
    (file,) = Path().glob("node*.toml")
    file.write_text(_with_voters(_with_kafka_defaults(_with_access_chosen(file.read_text(), test))))

    line_port = tomllib.loads(file.read_text())["line"]["listen"].rpartition(":")[2]
    print(f"configured: pid={os.getpid()} line_port={line_port}")
    print("exit status", main(["serve", str(file)]))


def _with_access_chosen(text, test):
    """Follow YAKt's advice: a super user makes a node enforce all ACLs, and `ignore_acls` stands for no authorizer."""
    properties = PROPERTIES.read_text()
    if re.search(r"(?m)^authorizer\.class\.name=.*\.StandardAuthorizer$", properties):
        return text.replace("super_users = []", 'super_users = ["User:nobody"]')
    if re.search(r"(?m)^authorizer\.class\.name=.", properties) or WITHOUT_LOGINS in test:
        return text
    return _with_defaults(text, "access", {"ignore_acls": True})


def _with_kafka_defaults(text):
    """Kafka's tests expect Kafka's defaults, where YAKt has safer ones."""
    return _with_defaults(text, "controller", CONTROLLER)


def _with_defaults(text, table, defaults):
    """Add the settings that this table of the file lacks."""
    chosen = tomllib.loads(text).get(table, {})
    lines = "".join(f"{key} = {json.dumps(value)}\n" for key, value in defaults.items() if key not in chosen)
    text, count = re.subn(rf"(?m)^\[{table}\].*\n", rf"\g<0>{lines}", text)
    return text if count else f"{text}\n[{table}]\n{lines}"


def _with_voters(text):
    """A controller that is not yet a voter needs a voter's address, and ports that no other such controller takes."""
    config = tomllib.loads(text)
    node_id = config["node"]["id"]
    if any(voter["id"] == node_id for voter in config["cluster"]["voters"]):
        return text
    for table, first_port in (("peer", PEER_PORT), ("line", LINE_PORT)):
        port = config[table]["listen"].rpartition(":")[2]
        text = text.replace(f':{port}"', f':{first_port + node_id - FIRST_ID}"')
    return text.replace("voters = []", f'voters = [{{ id = {FIRST_ID}, address = "localhost:{PEER_PORT}" }}]')
