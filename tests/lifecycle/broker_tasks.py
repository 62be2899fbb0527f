"""Brokers are added, moved and given disks, with `yakt apply`."""

import shlex

from tests.lifecycle import application, software

_AT_BROKERS = "--bootstrap-server b1:9092 --command-config cluster/admin/client.properties"
_ODD_DIRECTORY = "/srv/it's $(a) `b` *"


def take_over(cluster):
    """One broker runs as the printed steps start it, without a service."""
    host = cluster.hosts["b3"]
    host.sudo("systemctl disable --now kafka; rm /etc/systemd/system/kafka.service; systemctl daemon-reload")
    host.sudo(f"systemd-run --unit terminal --uid kafka {software.BROKER}")
    assert "b3: broker 13: it runs outside the service" in cluster.ask("apply cluster", check=False)
    host.sudo("systemctl stop terminal")
    assert ": restart" not in cluster.operator.apply()
    assert host.run("systemctl is-enabled kafka") == "enabled\n"


def add(cluster, kafka):
    software.install_kafka(cluster.hosts["b4"], kafka)
    assert ": restart" not in cluster.operator.change("operations.md", "Add brokers and applications")
    assert (cluster.hosts["b4"].root / "yakt-reserve").exists()


def move_without_disk(cluster, kafka):
    software.install_kafka(cluster.hosts["b5"], kafka)
    _move(cluster, "b3", "b5", "--empty-disk b5")


def move_back_with_disk(cluster):
    cluster.hosts["b5"].sudo("systemctl stop kafka")
    cluster.hosts["b3"].sudo("rm -r /var/lib/kafka/data")
    cluster.admin.run("ssh b5 sudo tar -ScC /var/lib/kafka data | ssh b3 sudo tar -xC /var/lib/kafka")
    assert "format /" not in _move(cluster, "b5", "b3", "")


def _move(cluster, old, new, options):
    cluster.admin.run(f"sed -i s/13@{old}/13@{new}/ cluster/admin/init.toml")
    printed = cluster.operator.change("operations.md", "Rename a broker, or move it to new hardware", options=options)
    assert f"host={new}" in cluster.ask("broker show 13")
    assert not (cluster.hosts[old].root / "etc/kafka/broker13.pem").exists()
    return printed


def replace_disk(cluster):
    host = cluster.hosts["b2"]
    host.kill()
    (host.root / "var/lib/kafka/data/broker12").rename(host.root / "lost")
    host.boot()
    assert "give --empty-disk b2" in cluster.ask("apply cluster", check=False)
    cluster.operator.apply("--empty-disk b2")


def add_disk_after_mistakes(cluster):
    file = cluster.admin.home / "cluster/b1/server.properties"
    text = file.read_text()
    file.write_text(f"{text}log.dirs={_ODD_DIRECTORY}\n")
    assert "broker11 has partitions" in cluster.operator.apply(status=1)

    file.write_text(f"{text}num.io.threads=many\n")
    assert "Invalid value many" in cluster.operator.apply(status=5)

    file.write_text(f"{text}log.dirs=/var/lib/kafka/data/broker11,{_ODD_DIRECTORY}\n")
    cluster.operator.apply()
    assert "node.id=11" in cluster.hosts["b1"].sudo(f"cat {shlex.quote(_ODD_DIRECTORY)}/meta.properties")


def decommission(cluster):
    assert "count=0" in cluster.ask(f"partition list --broker 14 --topic {application.TOPIC} {_AT_BROKERS}")
    cluster.hosts["b4"].sudo("systemctl stop kafka")
    cluster.ask("broker unregister 14")
    assert "it was unregistered" in cluster.operator.apply(status=5)
    cluster.admin.run("rm cluster/b4/server.properties cluster/admin/broker14.*")
    cluster.operator.apply()
    assert cluster.hosts["b4"].run("systemctl is-active kafka", check=False) == "inactive\n"
