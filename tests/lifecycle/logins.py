"""The logins of further applications. All of them are installed on the host `shop`."""

import re

from tests.lifecycle import application, software
from tests.lifecycle.typing_steps import steps_of
from tests.support import manual

PAGE = "applications.md"


def directory_of(name):
    return f"/etc/kafka-clients/{name}"


def add(cluster, name, *, with_printed_acls=False):
    printed = cluster.operator.type(f"yakt init cluster --add-clients {name}")
    install(cluster, name, printed)
    if with_printed_acls:
        cluster.operator.follow_step(steps_of(printed)[1])


def install(cluster, name, printed):
    """Follow the first step that `yakt init --add-clients` has printed. The operator is the login's user."""
    cluster.admin.run(f"scp -r cluster/clients/{name} shop:")
    cluster.operator.type(steps_of(printed)[0].script.replace("USER", "operator"), "shop", after=f"cd {name}")


def remove(cluster, name):
    cluster.operator.follow_manual(PAGE, "Take access away", shop=name)
    cluster.admin.run(f"rm -r cluster/clients/{name} cluster/admin/{name}.*")


def start_producer(cluster, name, heading, *files):
    """Run an application with the properties under a heading of the manual, and with the administrator's files."""
    host = cluster.hosts["shop"]
    [properties] = manual.scripts(PAGE, heading, "properties")
    properties = re.sub("PASSWORD$", lambda _: cluster.admin.run(f"cat {name}.password").strip(), properties)
    properties += "message.timeout.ms=60000\n"  # A longer interruption fails the test.

    host.add_service(name, f"{software.APPLICATION} write {name}")
    host.run(f"mkdir -p {name}; cat > {name}/librdkafka.properties", input=properties)
    cluster.admin.run(f"scp company-ca.pem {' '.join(files)} shop:{name}")
    host.run(f"sudo install -D -o {name} -m 600 -t {directory_of(name)} {name}/*")
    cluster.ask(f"topic create {application.topic_of(name)} partitions={application.PARTITIONS}")
    host.sudo(f"systemctl start {name}")
    cluster.producers.append(name)


def read(cluster, name, topic):
    """The committed values of a topic, as this login reads them."""
    return cluster.hosts["shop"].sudo(f"{software.APPLICATION} read {name} {topic}").splitlines()
