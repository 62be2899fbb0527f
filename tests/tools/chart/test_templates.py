"""What helm makes of the chart, and which values it refuses."""

import json
import re
import textwrap
from pathlib import Path
from typing import Any

import pytest
import tomli
import yaml

from tests.support.policies import EXAMPLE, policies_of
from tests.support.recipes import recommended_controller
from tests.tools.chart.control_plane import CHART, helm, need, run, umbrella
from tests.tools.chart.objects import EVERYTHING, SECURE, objects_of, pods_of
from tests.tools.chart.rules import format_rules, rules
from yakt import __version__
from yakt.config.exposure import lockout_warning, port_warnings, unchosen_exposure
from yakt.config.file import parse_config
from yakt.config.settings import Config
from yakt.metadata import recommended
from yakt.metadata.kafka_releases import NEWEST_RELEASE, RELEASE_PATTERN, RELEASE_WORDS
from yakt.server import machine_record

pytestmark = [pytest.mark.processes, pytest.mark.external]
DIGEST = "sha256:" + "0123456789abcdef" * 4


@pytest.fixture(autouse=True)
def pod(monkeypatch: pytest.MonkeyPatch) -> None:
    need("helm", "setpriv")
    monkeypatch.setenv("POD_INDEX", "0")


def config_of(rendered: str) -> Config:
    return parse_config(textwrap.dedent(rendered.partition("node.toml: |\n")[2].partition("---")[0]), "node.toml")


def test_the_chart_has_the_version_of_the_release() -> None:
    assert f"\nversion: {__version__}\n" in (CHART / "Chart.yaml").read_text()


@pytest.mark.parametrize(
    ("values", "option"),
    [
        ({}, "settings.access.required=false"),
        ({"tls": SECURE["tls"]}, "settings.access.required=false"),
        ({"logins": SECURE["logins"]}, "settings.peer.tls=false"),
    ],
)
def test_open_ports_are_refused_until_the_named_value_is_set(tmp_path: Path, values: Any, option: str) -> None:
    refused = helm(tmp_path, "template", "yakt", values=values, status=1, accepts_open_ports=False)
    assert f"set {option} instead" in refused.stderr
    rendered = helm(tmp_path, "template", f"--set={option}", "yakt", values=values, accepts_open_ports=False)
    assert unchosen_exposure(config_of(rendered.stdout)) is None


def test_logins_are_refused_beside_a_value_that_turns_them_off(tmp_path: Path) -> None:
    values = {**SECURE, "settings": {"access": {"required": False}}}
    assert "remove settings.access.required" in helm(tmp_path, "template", "yakt", values=values, status=1).stderr
    values["settings"]["access"]["required"] = None
    assert config_of(helm(tmp_path, "template", "yakt", values=values).stdout).access.requires_login


def test_settings_reach_the_file_and_a_secure_node_has_nothing_to_warn_of(tmp_path: Path) -> None:
    settings = {
        "log": {"retention_bytes": 10_000_000_000},
        "controller": {"auto_leader_rebalance": False},
        "access": {"super_users": ["User:CN=a<b>"]},
    }
    config = config_of(helm(tmp_path, "template", "yakt", values={**SECURE, "settings": settings}).stdout)
    assert (config.log.retention_bytes, config.controller.auto_leader_rebalance) == (10_000_000_000, False)
    assert config.super_users == {"User:admin", "User:CN=a<b>"}
    assert [*port_warnings(config), lockout_warning(config)] == [None]


@pytest.mark.parametrize("values", [{}, {"replicas": 1, "beginAlone": True}])
def test_the_default_values_get_no_warning_about_the_advertised_address(tmp_path: Path, values: dict[str, Any]) -> None:
    config = config_of(helm(tmp_path, "template", "yakt", values=values).stdout)
    assert config.kafka is not None
    assert [warning for warning in port_warnings(config) if "advertised" in warning] == []


def test_another_size_restarts_no_node_and_names_no_node_alone(tmp_path: Path) -> None:
    sums = set()
    for replicas, voters in ((0, 2), (1, 2), (3, 3), (5, 5)):
        values = {"replicas": replicas, "firstId": 100}
        rendered = helm(tmp_path, "template", "--is-upgrade", "yakt", values=values).stdout
        assert [voter.id for voter in config_of(rendered).cluster.voters] == list(range(100, 100 + voters))
        sums |= set(re.findall("checksum/settings: .*", rendered))
    assert len(sums) == 1


def test_probes_follow_a_listener_without_tls(tmp_path: Path) -> None:
    rendered = helm(tmp_path, "template", "yakt", values={**SECURE, "settings": {"http": {"tls": False}}}).stdout
    assert re.findall(r"scheme: (\w+)", rendered) == ["HTTP"] * 3


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"replicas": 1}, "needs a choice"),
        ({"replicas": 3, "beginAlone": True}, "only for replicas=1"),
        ({"replicaCount": 5}, "replicaCount"),
        ({"settings": {"node": {"data": "/tmp"}}}, "settings.node is written by the chart"),
        ({"backup": {"schedule": "0 3 * * *"}}, "set backup.claimName"),
        ({"releaseVersion": 4.4}, "releaseVersion is 4.4, but must be a Kafka release"),
        ({"releaseVersion": '4.4"\nid = "x'}, "but must be a Kafka release"),
        ({"replicas": None}, "replicas"),
        ({"clusterDomain": "cluster local"}, "clusterDomain"),
        ({"volume": {"size": "10GB"}}, "size"),
        ({"logins": {"secretName": "admin", "admin": "User:admin"}}, "admin"),
        ({"fullnameOverride": "Quorum"}, "is not a valid name for a Service"),
        ({"podLabels": {"app.kubernetes.io/name": "x"}}, "by which the chart finds its pods"),
        ({"image": {"tag": 20261224}}, "write it in quotes"),
        ({"image": {"tag": 1.0}}, "write it in quotes"),
        ({"image": {"repository": "yakt:0.3"}}, "is not a valid image name"),
        ({"image": {"digest": "0123"}}, "is not a valid image name"),
        ({"settings": {"logs": {"retention_ms": 1000}}}, "settings.logs is unknown: the tables are access, "),
        ({"settings": {"log": {"retention.ms": 1000}}}, "settings.log.retention.ms is unknown: that table has "),
        ({"settings": {"log": {"retention_ms": "7d"}}}, 'is "7d", but must be a whole number of at least 100 (ms)'),
        ({**SECURE, "monitoring": {"serviceMonitor": True}}, "set monitoring.secretName"),
    ],
)
def test_values_that_are_refused(tmp_path: Path, values: dict[str, Any], message: str) -> None:
    assert message in helm(tmp_path, "template", "yakt", values=values, status=1).stderr


def test_crash_detection_is_off_unless_its_value_is_set(tmp_path: Path) -> None:
    assert "detect_broker_crashes" not in helm(tmp_path, "template", "yakt", values={}).stdout
    values = {"settings": {"controller": {"detect_broker_crashes": True}}}
    assert config_of(helm(tmp_path, "template", "yakt", values=values).stdout).controller.detect_broker_crashes


def test_a_release_version_reaches_the_file_and_restarts_no_node(tmp_path, rewrite):
    path = CHART / "release-version.json"
    rule = json.dumps({"pattern": f"^({RELEASE_PATTERN})$", "words": RELEASE_WORDS}, indent=2) + "\n"
    if rewrite:
        path.write_text(rule)
    assert path.read_text() == rule, "run tools/test --rewrite tests/tools/chart/test_templates.py"

    rendered = helm(tmp_path, "template", "yakt", values={"releaseVersion": "4.0"}).stdout
    assert config_of(rendered).cluster.release_version == "4.0"
    assert rendered.replace('    release_version = "4.0"\n', "") == helm(tmp_path, "template", "yakt", values={}).stdout


def test_the_policies_of_the_manual_reach_the_node(tmp_path: Path) -> None:
    config = config_of(helm(tmp_path, "template", "yakt", values={"settings": tomli.loads(EXAMPLE)}).stdout)
    assert config.controller.topic_policies == policies_of()


def test_the_production_values_are_the_recommended_configuration(tmp_path: Path) -> None:
    config = config_of(helm(tmp_path, "template", "yakt", values=(CHART / "values-production.yaml").read_text()).stdout)
    assert config.controller == recommended_controller()
    assert config.quorum.kraft_version == recommended.DYNAMIC_QUORUM.value
    assert (config.cluster.release_version, config.access.required) == (NEWEST_RELEASE, True)
    assert [*port_warnings(config), lockout_warning(config)] == [None]


@pytest.mark.parametrize("cluster_id", ["MkU3OEVBNTcwNTJENDM2Qg==", ' "${HOME}" \\n #%s <&> { id = 1 } '])
def test_any_cluster_id_reaches_the_nodes_and_their_records(tmp_path: Path, cluster_id: str) -> None:
    values = json.dumps({"clusterId": cluster_id, "allowBootstrap": False})
    rendered = helm(tmp_path, "template", "yakt", "--is-upgrade", values=values).stdout
    [files] = [one["data"] for one in yaml.safe_load_all(rendered) if one and "node.toml" in one.get("data", ())]
    assert parse_config(files["node.toml"], "node.toml").cluster.id == cluster_id
    assert {text for name, text in files.items() if name.endswith(".cluster-id")} == {f"{cluster_id}\n"}


def test_the_rules_for_settings_are_those_of_a_node(rewrite: bool) -> None:
    path = CHART / "settings.json"
    if rewrite:
        path.write_text(format_rules())
    assert path.read_text() == format_rules(), "run tools/test --rewrite tests/tools/chart/test_templates.py"


def test_a_kerberos_principal_and_its_rules_reach_the_node(tmp_path):
    kerberos = {"keytab": "/keys/yakt", "principal": "kafka/k1@EXAMPLE.COM", "rules": "RULE:[2:$1]/L,DEFAULT"}
    settings = {"kerberos": kerberos, "kafka": {"protocol": "SASL_PLAINTEXT", "mechanisms": ["GSSAPI"]}}
    config = config_of(helm(tmp_path, "template", "yakt", values={"settings": settings}).stdout)
    assert {key: str(getattr(config.kerberos, key)) for key in kerberos} == kerberos


@pytest.mark.parametrize("limit", ["least", "most"])
def test_every_number_can_be_given_as_text(tmp_path: Path, limit: str) -> None:
    settings = {name: {key: one[limit] for key, one in keys.items() if limit in one} for name, keys in rules().items()}
    config = config_of(helm(tmp_path, "template", "yakt", values={"settings": settings}).stdout)
    for name, keys in settings.items():
        assert {key: str(getattr(getattr(config, name), key)) for key in keys} == keys


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ('log: {retention_ms: "604800000"}', "log: {retention_ms: 604800000}"),
        ("log: {retention_ms: 6e+6, segment_bytes: ' 08_192'}", "log: {retention_ms: 6000000, segment_bytes: 8192}"),
        ("log: {retention_ms: null}, tls: {}, limits: ~, node: {}, kafka: {listen: ~, listener_name: ''}", ""),
        ("controller: {topic_deletion: 'False'}", "controller: {topic_deletion: false}"),
        ("http: {names: [a.example, null]}", "http: {names: [a.example]}"),
    ],
)  # fmt: skip
def test_settings_are_converted_and_nulls_left_out(tmp_path: Path, typed: str, meant: str) -> None:
    one, other = (helm(tmp_path, "template", "yakt", values=f"settings: {{{text}}}").stdout for text in (typed, meant))
    assert one == other
    config_of(one)


TYPED = {  # what helm must accept, and what it may
    "log.retention_ms": (["1e3"], ["99", "-1", "1000.5", "true", "[1000]", "{a: 1}", "9223372036854775808", "'0x100'"]),
    "quorum.kraft_version": (["0", "'0'", "~"], ["2", "true"]),
    "controller.topic_deletion": (["off"], ["0", "'no'", "optional"]),
    "controller.topic_policies": (
        ["[]", "[{topics: [a], max_partitions: '5', message: ~, configs: {retention.ms: {max: 2592000000}}}]"],
        ["[a]", "{topics: [a]}", "[{topics: [a]}]", "[{topics: a, protected: true}]", "[{topics: [a], protect: true}]"],
    ),
    "controller.super_users": (
        ["[]", '["User:CN=é \\"<b>\\" 😀"]'],
        ["User:a", "[a]", "[User: a]", '["U:\\x7f"]', "['U: ']"],
    ),
    "http.names": (["['*.a.example']"], ["a.example", "['a:80']", "[1]", "[[a]]", "['${HOST}']"]),
    "http.tls": (["false", "'false'"], ["true", "optional"]),
    "peer.tls": ([], ["optional", "false", "true", "maybe"]),
    "kafka.protocol": (["SASL_PLAINTEXT"], ["SSL", "ssl", "PLAINTEXT"]),
    "kafka.listener_name": (["QUORUM"], ["A,B", "1"]),
    "kafka.listen": (["0.0.0.0:7401"], ["7401", "':7401'", "'[::]:7201'", "'::1:7401'", "'[1::2::3]:1'", "a:70000"]),
    "kafka.advertised": (
        ["'k${POD_INDEX}.example:3000${POD_INDEX}'", "'[2001:db8::1]:9'", "10.0.0.1:9"],
        ["'[::]:1'", "0.0.0.0:1", "SSL://a:1", "'${HOST}:1'", "10.0.0.256:1", "a..b:1", "a-:1"],
    ),
    "access.first_user": ([], ["admin", "User:admin"]),
    "access.first_password_file": ([], ["/a", "~/a"]),
    "tls.principal": ([], ["cn", "CN", "'RULE:CN=(.*/$1/'", "'RULE:CN=(.*)/$/'", "'RULE:a'", "'RULE:\\p{L}/x/'"]),
}  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize("place", TYPED)
def test_a_node_accepts_whatever_helm_accepts(tmp_path: Path, place: str) -> None:
    (table, key), (good, others) = place.split("."), TYPED[place]
    depends_on_secrets = "tls" in place or key in ("protocol", "first_user", "first_password_file")
    for secrets in ({}, SECURE) if depends_on_secrets else ({},):
        for typed in (*good, *others):
            values = f"settings:\n  {table}:\n    {key}: {typed}\n" + (yaml.safe_dump(secrets) if secrets else "")
            done = helm(tmp_path, "template", "yakt", values=values, status=0 if typed in good else None)
            if done.returncode:
                assert f"settings.{table}" in done.stderr, values
            else:
                config_of(done.stdout)


def test_rules_for_principals_and_a_protocol_together_with_tls(tmp_path: Path) -> None:
    principal = r"RULE:^CN=(?!x)(?<name>.*?),OU=a\/b$/${name}$1/L, DEFAULT"
    values = {**SECURE, "settings": {"tls": {"principal": principal}, "kafka": {"tls": "false"}}}
    config = config_of(helm(tmp_path, "template", "yakt", values=values).stdout)
    assert (config.tls.principal, config.kafka.security_protocol) == (principal, "SASL_PLAINTEXT")
    values["settings"] = {"kafka": {"tls": False, "protocol": "SSL"}}
    assert "contradicts" in helm(tmp_path, "template", "yakt", values=values, status=1).stderr


@pytest.mark.parametrize(
    ("settings", "image"),
    [
        ("image.tag=20261224", "yakt:20261224"),
        ("image.tag=1.10", "yakt:1.10"),
        ("image.repository=yakt", f"yakt:{__version__}"),
        ("image.tag=", f"yakt:{__version__}"),
        ("image.tag=null", f"yakt:{__version__}"),
        (f"image.digest={DIGEST}", f"yakt@{DIGEST}"),
        (f"image.tag={DIGEST}", f"yakt@{DIGEST}"),
        (f"image.tag=1.0@{DIGEST}", f"yakt:1.0@{DIGEST}"),
        (f"image.repository=yakt@{DIGEST}", f"yakt@{DIGEST}"),
        (
            "global.imageRegistry=mirror.example/all/,image.repository=ops/yakt",
            f"mirror.example/all/ops/yakt:{__version__}",
        ),
        (
            "global.imageRegistry=mirror.example,image.repository=own.example:5000/yakt",
            f"mirror.example/yakt:{__version__}",
        ),
    ],
)
def test_the_name_of_the_image(tmp_path: Path, settings: str, image: str) -> None:
    rendered = helm(tmp_path, "template", "yakt", "--set", settings, values=EVERYTHING).stdout
    assert [pod["spec"]["containers"][0]["image"] for pod in pods_of(rendered)] == [image] * 2


def test_objects_are_complete_for_gitops_and_labels_are_texts(tmp_path: Path) -> None:
    pairs = {"scrape": True, "cost": 20261224, "gone": None}
    values = {**EVERYTHING, "podLabels": pairs, "nodeSelector": pairs, "global": {"imagePullSecrets": ["pull"]}}
    rendered = helm(tmp_path, "template", "--namespace=2026", "yakt", values=values).stdout
    assert [one["metadata"]["namespace"] for one in objects_of(rendered)] == ["2026"] * 8
    [nodes] = [one["spec"] for one in objects_of(rendered) if one["kind"] == "StatefulSet"]
    [claim] = nodes["volumeClaimTemplates"]
    assert (claim["apiVersion"], claim["kind"]) == ("v1", "PersistentVolumeClaim")
    assert "cost" not in nodes["selector"]["matchLabels"]
    for pod in pods_of(rendered):
        assert pod["spec"]["nodeSelector"] == {"scrape": "true", "cost": "20261224"}
        assert pod["spec"]["nodeSelector"].items() <= pod["metadata"]["labels"].items()
        assert pod["spec"]["imagePullSecrets"] == [{"name": "pull"}]


def test_openshift_can_choose_the_ids(tmp_path: Path) -> None:
    values = "podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}"
    [pod] = pods_of(helm(tmp_path, "template", "yakt", values=values).stdout)
    assert pod["spec"]["securityContext"].keys() == {"runAsNonRoot", "fsGroupChangePolicy", "seccompProfile"}


@pytest.mark.parametrize(
    ("values", "names"),
    [
        ({}, ["prod-east", "prod-west-2"]),
        ({"fullnameOverride": "quorum"}, ["prod-west-2", "quorum"]),
        ({"nameOverride": "yakt"}, ["prod-west-2", "prod-yakt"]),
    ],
)
def test_two_aliases_are_two_clusters(tmp_path: Path, values: dict[str, Any], names: list[str]) -> None:
    chart = umbrella(tmp_path / "platform", "east", "West_2")
    common = {**EVERYTHING, "settings": {"access": {"required": False}}}
    both = {"east": {**common, **values}, "West_2": common}
    rendered = helm(tmp_path, "template", "prod", values=both, chart=chart).stdout
    objects = objects_of(rendered)
    assert len({(one["kind"], one["metadata"]["name"]) for one in objects}) == 16
    sets = [one for one in objects if one["kind"] == "StatefulSet"]
    assert sorted(one["metadata"]["name"] for one in sets) == names
    assert sets[0]["spec"]["selector"] != sets[1]["spec"]["selector"]
    for own in (r'\n    id = "\w{22}"', 'replacement: "yakt/.*"'):
        assert len(set(re.findall(own, rendered))) == 2


@pytest.mark.parametrize("key", ["fullnameOverride", "nameOverride"])
def test_two_aliases_cannot_share_their_pods(tmp_path: Path, key: str) -> None:
    chart = umbrella(tmp_path / "platform", "east", "west")
    values = {alias: {**SECURE, key: "same"} for alias in ("east", "west")}
    assert "would share their pods" in helm(tmp_path, "template", "prod", values=values, chart=chart, status=1).stderr


def test_the_acl_for_monitoring_may_not_close_a_cluster_that_is_open_without_acls(tmp_path: Path) -> None:
    access = {"first_monitoring_user": "prometheus", "allow_without_acl": True}
    values = {"settings": {"access": access}}
    assert "remove first_monitoring_user" in helm(tmp_path, "template", "yakt", values=values, status=1).stderr
    access["allow_without_acl"] = "false"
    assert config_of(helm(tmp_path, "template", "yakt", values=values).stdout).access.first_monitoring_user


def test_separate_machines_keeps_the_users_own_affinity(tmp_path: Path) -> None:
    required = "requiredDuringSchedulingIgnoredDuringExecution"
    own = {"topologyKey": "rack", "labelSelector": {"matchLabels": {"app": "kafka"}}}
    affinity = {"podAffinity": {required: [own]}, "podAntiAffinity": {required: [own]}}
    [pod] = pods_of(helm(tmp_path, "template", "yakt", values={"separateMachines": True, "affinity": affinity}).stdout)
    added = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": pod["metadata"]["labels"]}}
    assert pod["spec"]["affinity"] == {**affinity, "podAntiAffinity": {required: [own, added]}}


@pytest.mark.parametrize("pods", [3, 5])
def test_an_update_outlasts_the_dns_caches_and_fits_the_manuals_timeouts(tmp_path: Path, pods: int) -> None:
    rendered = helm(tmp_path, "template", "yakt", values={"replicas": pods}).stdout
    [pause_s] = [one["spec"]["minReadySeconds"] for one in objects_of(rendered) if one["kind"] == "StatefulSet"]
    assert pause_s >= 30 + 30

    restart_s = 120
    upgrades = re.findall(r"helm upgrade .*--wait.*", (CHART.parents[1] / "docs/kubernetes.md").read_text())
    timeouts_s = [60 * int(line.partition("--timeout ")[2].removesuffix("m")) for line in upgrades]
    assert min(timeouts_s) >= pods * (restart_s + pause_s)


def test_without_bootstrap_each_node_finds_a_record_of_its_log(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    rendered = helm(tmp_path, "template", "yakt", values={"allowBootstrap": False, "firstId": 9000}).stdout
    [container] = pods_of(rendered)[0]["spec"]["containers"]
    [mount] = [mount["mountPath"] for mount in container["volumeMounts"] if mount["name"] == "config"]
    assert {"name": machine_record.VARIABLE, "value": mount} in container["env"]

    [files] = [one["data"] for one in objects_of(rendered) if one["kind"] == "ConfigMap"]
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    monkeypatch.setenv(machine_record.VARIABLE, str(tmp_path))
    for node in ("9000", "9001", "9002"):
        monkeypatch.setenv("POD_INDEX", node)
        assert machine_record.machine_record(config_of(rendered)).had_log()


def test_an_alert_notices_that_the_backup_job_is_gone(tmp_path: Path) -> None:
    need("promtool")
    rendered = helm(tmp_path, "template", "--namespace=kafka", "yakt", values=EVERYTHING).stdout
    [alerts] = [one["spec"] for one in objects_of(rendered) if one["kind"] == "PrometheusRule"]
    (tmp_path / "alerts.yml").write_text(yaml.safe_dump(alerts))

    firing = 'count by (alertname) (ALERTS{alertstate="firing"})'
    missing = {"labels": '{alertname="YaktBackupMissing"}', "value": 1}
    case = {
        "interval": "1m",
        "input_series": [{"series": 'kube_cronjob_info{namespace="kafka", cronjob="yakt-backup"}', "values": "1x70"}],
        "promql_expr_test": [
            {"expr": firing, "eval_time": "70m", "exp_samples": []},
            {"expr": firing, "eval_time": "140m", "exp_samples": [missing]},
        ],
    }
    (tmp_path / "cases.yml").write_text(yaml.safe_dump({"rule_files": ["alerts.yml"], "tests": [case]}))
    run("promtool", "test", "rules", tmp_path / "cases.yml")
