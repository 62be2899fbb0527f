"""Configs that were joined or split by mistake are refused, and similar ones that were meant so are not."""

import pytest

from tests.controller.cluster import Cluster
from tests.node.cluster import parse
from yakt.errors import RefusedError
from yakt.metadata.commands import AlterConfigs, ConfigChange
from yakt.metadata.entities import Entity
from yakt.metadata.redaction import shown_value
from yakt.metadata.rows import BROKER_CONFIG

LOCATION = "listener.name.x.ssl.keystore.location"
PASSWORD = "listener.name.x.ssl.keystore.password"
JAAS = "listener.name.x.oauthbearer.sasl.jaas.config"
JOINTS = (
    ",ssl.keystore.pasword=",
    f",{PASSWORD}:",
    f",{PASSWORD} ",
    ":ssl.key.password=",
    "ssl.key.password=",
    ",password=",
    ",password:",
    ",SSL_KEYSTORE_PASSWORD=",
)


@pytest.fixture
def cluster():
    made = Cluster()
    made.broker(7)
    return made


def refusal_of(cluster, command):
    with pytest.raises(RefusedError) as caught:
        cluster.do(command)
    assert caught.value.code == "INVALID_CONFIG"
    assert "Zq7" not in f"{caught.value} {caught.value.details}"
    return caught.value.message


@pytest.mark.parametrize("separator", [",", ", ", ";", " ", "\\n"])
def test_a_list_in_one_value_is_refused_with_the_form_that_works(cluster, separator):
    message = refusal_of(cluster, parse(f'CONFIG SET broker/7 {LOCATION}="/a.jks{separator}{PASSWORD}=Zq7"').command)
    cluster.do(parse(f"CONFIG SET broker/7 {message.rpartition(': ')[2]}").command)
    assert cluster.image.configs_set(BROKER_CONFIG, "7") == {LOCATION: "VALUE", PASSWORD: "VALUE"}


@pytest.mark.parametrize(
    "setting",
    [
        f"broker/7 {PASSWORD}=Zq7,{LOCATION}=/a.jks",
        f'broker/7 {JAAS}="M required password=Zq7;,{LOCATION}=/a.jks"',
        f"broker/7 {PASSWORD}= Zq7==",
        f"broker/7 {PASSWORD}Zq7==",
        f"broker/7 {PASSWORD}Zq7=more",
        f"broker/7 {PASSWORD}-horse=more",
        "broker/7 my.client.secretZq7=more",
        "broker/7 my.client.secrethorse==",
        f"broker/7 {PASSWORD}=my Zq7.x=1",
        *(f'broker/7 {LOCATION}="/a.jks{joint}Zq7"' for joint in JOINTS),
        "broker/7 log.retention.ms=5,plugin.key=Zq7",
        "client-metrics/m metrics=a,interval.ms=1000",
    ],
)
def test_other_garbled_configs_are_refused(cluster, setting):
    refusal_of(cluster, parse(f"CONFIG SET {setting}").command)


@pytest.mark.parametrize(
    "setting",
    [
        f"broker/7 plugin.options=a,{PASSWORD}=b",
        f'broker/7 {JAAS}="M required ssl.truststore.location=a ssl.truststore.password=b;"',
        f"broker/7 plugin=1 {PASSWORD}=a,b=c plugin.ssl.key.password.file=/a",
        "broker/7 my.oauth.client.secrets.path=/a my.plugin.client.secret_file=/a foo.ssl.keystore.password-file=/a",
        f"broker/7 my.client.secretName=a my.client.secret2=a my.ssl.keystore.keytype=RSA {PASSWORD}-file=/a",
        "client-metrics/m match=client_id=a,client_software_name=b",
    ],
)
def test_values_with_settings_of_their_own_are_accepted(cluster, setting):
    cluster.do(parse(f"CONFIG SET {setting}").command)


@pytest.mark.parametrize(
    "value",
    [
        "https://a/b?api.version=2",
        "/etc/ssl.keystore.key-1.pem",
        "RULE:^CN=a,OU=b$/a/",
        "/secret/ssl.keystore.key.pem",
        "${file:/a.secret:path}",
    ],
)
def test_harmless_values_are_accepted_and_shown(cluster, value):
    cluster.do(parse(f'CONFIG SET broker/7 {LOCATION}="{value}"').command)
    assert shown_value(BROKER_CONFIG, LOCATION, value) == value


def test_only_a_forwarded_request_stores_a_list_and_its_password_is_not_shown(cluster):
    changes = (ConfigChange(key=LOCATION, operation="set", value=f"/a.jks,{PASSWORD}=Zq7"),)
    refusal_of(cluster, AlterConfigs(Entity("broker", "7"), changes))
    cluster.do(AlterConfigs(Entity("broker", "7"), changes, is_forwarded=True))
    stored = cluster.image.config(BROKER_CONFIG, "7", LOCATION)
    assert shown_value(BROKER_CONFIG, LOCATION, stored) == f"/a.jks,{PASSWORD}=[redacted]"
