"""`yakt apply` and the wheels beside YAKt's, on a host with systemd. tests/install has the other cases."""

import pytest

from tests.install.packages import write_wheel
from tests.lifecycle import tasks
from tests.lifecycle.cluster import Cluster

pytestmark = [pytest.mark.processes, pytest.mark.external, pytest.mark.before_release]


def test_the_wheel_of_a_dependency_restarts_the_node_once(hosts, new_wheel):
    cluster = Cluster(hosts, has_brokers=False)
    operator, node = cluster.operator, hosts["n1"]
    node.sudo("cd /usr/local/bin; mv python3 python3.11; printf '#!/bin/sh\\nexit 1\\n' > python3; chmod 755 python3")
    tasks.use_apply(cluster, new_wheel)
    operator.type("yakt init cluster --hosts n1 --brokers b1,b2,b3 --release-version 4.4", after="")
    option = f"--wheel dist/{new_wheel.file.name}"
    operator.apply(option)

    # Only a dependency of a dependency requires this package, and a node never imports it.
    dist = cluster.admin.home / "dist"
    write_wheel(dist, "mdurl", "0.1.99").chmod(0o644)
    assert "n1: node 1: restart: mdurl 0.1.99 instead of " in operator.apply(option)
    assert node.run("/opt/yakt/bin/python -c 'import mdurl; print(mdurl.VERSION)'").strip() == "0.1.99"

    write_wheel(dist, "mdurl", "0.1.100", tag="cp27-cp27m-linux_i686").chmod(0o644)
    assert "restart" not in operator.apply(option)

    write_wheel(dist, "mdurl", "0.1.101", "missing").chmod(0o644)
    warning = "n1: node 1: pip could not install mdurl 0.1.101 instead of 0.1.99"
    assert warning in operator.apply(option)
    repeated = operator.apply(option)
    assert warning in repeated
    assert "restart" not in repeated
