"""What is read from a broker's file."""

import pytest

from yakt.ops.directory.broker_files import inter_broker_port, properties_in


@pytest.mark.parametrize(
    "choice", ["inter.broker.listener.name=ssl", "security.inter.broker.protocol=SSL"], ids=["by name", "by protocol"]
)
def test_the_port_between_the_brokers_is_that_of_the_listener_with_exactly_that_name(choice):
    listeners = "listeners=OUT-SSL://:1, SSL://:2\nadvertised.listeners=OUT-SSL://b1:3, SSL://[::1]:4"
    assert inter_broker_port(properties_in(f"{listeners}\n{choice}")) == 4
