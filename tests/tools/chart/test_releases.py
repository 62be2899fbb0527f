"""The chart under helm, Kubernetes' API server and its controller of StatefulSets, with nodes that really run."""

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import attrs
import pytest

from tests.support.polling import eventually
from tests.tools.chart.control_plane import CHART, ControlPlane, helm, released_chart, running_control_plane, umbrella
from tests.tools.chart.placement import Site, running_scheduler
from tests.tools.chart.pods import Kubelet, Pod, running_kubelet
from tests.tools.chart.values import COMPANY
from yakt.ops.certs import make_authority, make_certificates

pytestmark = [pytest.mark.processes, pytest.mark.external, pytest.mark.slow]

PASSWORD = "first password\n"
"""With its line end, as `kubectl create secret --from-file` keeps it."""
SECURE = {
    "tls": {"secretName": "yakt-tls"},
    "logins": {"secretName": "yakt-admin"},
    "backup": {"schedule": "17 3 * * *", "claimName": "backups", "secretName": "yakt-admin", "keep": 1},
}
WAIT = "timeout=120000"
VIOLATION = "violate"


@pytest.fixture(scope="module")
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    with running_control_plane(tmp_path_factory.mktemp("kubernetes")) as running:
        yield running


@attrs.define
class Release:
    """The release `yakt`, and what an operator does with it. What is typed and answered is printed."""

    kubelet: Kubelet
    values: dict[str, Any]
    written: list[str] = attrs.Factory(list)

    def upgrade(self, **values: Any) -> None:
        print(f"$ helm upgrade --install {json.dumps(values)}")
        self.values |= {"minReadySeconds": 0, **values}
        words = "upgrade", "--install", "--disable-openapi-validation", "--namespace", self.kubelet.namespace, "yakt"
        assert VIOLATION not in helm(self.kubelet.plane.home, *words, values=self.values).stderr

    def pod(self, node: int) -> Pod:
        return self.kubelet.pods[f"yakt-{node}"]

    def yakt(self, node: int, line: str, status: int | None = 0) -> str:
        answer = self.pod(node).exec(f"yakt {line}", f"YAKT_PASSWORD={PASSWORD}", status=status)
        print(f"yakt-{node}$ yakt {line}\n{answer}")
        return answer

    def address(self, node: int) -> str:
        return f"yakt-{node}.yakt-nodes.{self.kubelet.namespace}.svc.cluster.local:7101"

    def wait(self, *, running: int, ready: list[int], updated: bool = True) -> None:
        """Until so many pods have started, these of them are ready, and, if `updated`, no update is under way."""
        kubelet = self.kubelet

        def is_reached() -> bool:
            path = f"/apis/apps/v1/namespaces/{kubelet.namespace}/statefulsets/yakt"
            found = kubelet.plane.do("GET", path)
            status, uids = found["status"], {pod.uid for pod in kubelet.pods.values()}
            return (
                status.get("observedGeneration") == found["metadata"]["generation"]
                and (not updated or status.get("updatedReplicas") == running)
                and len(uids) == running
                and uids == {one["metadata"]["uid"] for one in kubelet.plane.do("GET", f"{kubelet.api}/pods")["items"]}
                and kubelet.ready == [f"yakt-{node}" for node in ready]
                and all(kubelet.probe(pod, "livenessProbe") for pod in kubelet.pods.values())
            )

        kubelet.run_until(is_reached)
        print(f"# {running} pods run, ready: {kubelet.ready}")

    def lose_volume(self, node: int) -> None:
        print(f"$ kubectl delete pvc data-yakt-{node}; kubectl delete pod yakt-{node}")
        for path in (f"persistentvolumeclaims/data-yakt-{node}", f"pods/yakt-{node}"):
            self.kubelet.plane.do("DELETE", f"{self.kubelet.api}/{path}")

    def write(self, node: int, name: str) -> None:
        self.yakt(node, f"quota set user={name} producer_byte_rate=1 request={name} {WAIT}")
        self.written.append(name)

    def check_data(self, node: int) -> None:
        assert sorted(re.findall(r"user=(\w+)", self.yakt(node, f"quota list {WAIT}"))) == sorted(self.written)


@pytest.mark.before_release
def test_the_api_server_accepts_all_objects_at_the_restricted_level(plane: ControlPlane) -> None:
    plane.make_namespace("checked")
    for kind in ("ServiceMonitor", "PrometheusRule"):  # Their real definitions come with the Prometheus Operator.
        plural, anything = f"{kind.lower()}s", {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
        version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": anything}}
        names = {"kind": kind, "plural": plural}
        spec = {"group": "monitoring.coreos.com", "scope": "Namespaced", "names": names, "versions": [version]}
        definition = {"metadata": {"name": f"{plural}.monitoring.coreos.com"}, "spec": spec}
        plane.do("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)
    eventually(lambda: str(plane.ask("GET", "/apis/monitoring.coreos.com/v1")).count("singularName") == 2)

    def apply(values: dict[str, Any], status: int) -> str:
        objects = helm(plane.home, "template", "--namespace=checked", "yakt", values=values).stdout
        words = "apply", "--namespace=checked", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "-f-"
        done = plane.kubectl(*words, text=objects, status=status)
        return done.stdout + done.stderr

    accepted = apply({**SECURE, "monitoring": {"serviceMonitor": True, "alerts": True, "secretName": "monitor"}}, 0)
    print(accepted)
    assert accepted.count("created (server dry run)") == 8
    assert apply({**SECURE, **COMPANY}, 0).count("created (server dry run)") == 9
    assert apply({"networkPolicy": {"enabled": True}, "service": {"type": "NodePort"}}, 0).count("created") == 6
    assert 'would violate PodSecurity "restricted' in apply({"podSecurityContext": {"runAsNonRoot": False}}, 1)


@pytest.mark.before_release
def test_helm_prints_the_warning_about_a_pod_that_is_not_restricted(plane: ControlPlane) -> None:
    """`Release.upgrade` relies on this."""
    plane.make_namespace("warned")
    words = "upgrade", "--install", "--disable-openapi-validation", "--namespace=warned", "yakt"
    assert VIOLATION in helm(plane.home, *words, values={"podSecurityContext": {"runAsNonRoot": False}}).stderr


@pytest.mark.parametrize(
    ("alias", "options"),
    [
        pytest.param("", (), marks=pytest.mark.before_release),
        ("", ("--reuse-values",)),
        pytest.param("east", (), marks=pytest.mark.before_release),
    ],
)
def test_an_upgrade_from_chart_0_2_keeps_names_volumes_and_the_id(
    plane: ControlPlane, tmp_path: Path, alias: str, options: tuple[str, ...]
) -> None:
    namespace = f"upgraded-{alias}{len(options)}"
    plane.make_namespace(namespace)
    values: dict[str, Any] = {**SECURE, "firstId": 9000, "settings": {"log": {"retention_ms": 86_400_000}}}
    values["minReadySeconds"] = 60  # The default has changed, which restarts no pod.
    values["image"] = {"tag": "latest"}  # As the changelog advises. Otherwise the pods get the chart's own release.
    charts = [released_chart("0b50071", tmp_path), CHART]
    if alias:  # Chart 0.2.0 ignored an alias. In the end the volumes grow, and a second cluster is added.
        values = {alias: values}
        charts = [umbrella(tmp_path / str(place), alias, chart=chart) for place, chart in enumerate(charts)]
        charts.append(umbrella(tmp_path / "both", alias, "west"))

    def listed(kind: str, group: str = "api") -> list[Any]:
        return list(plane.do("GET", f"/{group}/v1/namespaces/{namespace}/{kind}")["items"])

    def state() -> dict[str, object]:
        """A pod is restarted if its specification or its file changes."""
        objects = listed("statefulsets", "apis/apps") + listed("cronjobs", "apis/batch") + listed("configmaps")
        objects += listed("services") + listed("poddisruptionbudgets", "apis/policy") + listed("persistentvolumeclaims")
        return {one["metadata"]["uid"]: (one["metadata"]["name"], one.get("spec"), one.get("data")) for one in objects}

    words = "upgrade", "--install", "--disable-openapi-validation", "--namespace", namespace, "prod"
    helm(plane.home, *words, values=values, chart=charts[0])
    eventually(lambda: len(listed("persistentvolumeclaims")) == 3)
    before = state()
    helm(plane.home, *words, *options, values=values, chart=charts[1])
    assert state() == before
    if alias:
        plane.do("DELETE", f"/apis/apps/v1/namespaces/{namespace}/statefulsets/prod-yakt")
        before = state()
        values[alias]["volume"] = {"size": "10Gi"}
        values["west"] = SECURE
        helm(plane.home, *words, values=values, chart=charts[2])
        assert before.items() <= state().items()
        assert [one["metadata"]["name"] for one in listed("statefulsets", "apis/apps")] == ["prod-west", "prod-yakt"]


@pytest.mark.parametrize("server_side", ["true", pytest.param("false", marks=pytest.mark.before_release)])
def test_company_values_can_be_turned_on_and_off_after_an_upgrade_and_the_volumes_stay(
    plane: ControlPlane, tmp_path: Path, server_side: str
) -> None:
    """Helm 3 patches objects on the client side; Helm 4 uses server-side apply by default."""
    namespace = f"company-{server_side}"
    plane.make_namespace(namespace)
    api = f"/api/v1/namespaces/{namespace}"

    def upgrade(values: dict[str, Any], *options: str, chart: Path = CHART) -> str:
        words = "upgrade", "--install", "--disable-openapi-validation", f"--server-side={server_side}", *options
        return helm(plane.home, *words, "--namespace", namespace, "yakt", values=values, chart=chart).stdout

    def stateful_set() -> Any:
        return plane.do("GET", f"/apis/apps/v1/namespaces/{namespace}/statefulsets/yakt")

    def claims() -> dict[str, str]:
        found = plane.do("GET", f"{api}/persistentvolumeclaims")["items"]
        return {one["metadata"]["name"]: one["metadata"]["uid"] for one in found}

    def identity() -> object:
        services = {
            one["metadata"]["uid"]: one["spec"]["clusterIP"] for one in plane.do("GET", f"{api}/services")["items"]
        }
        return claims(), stateful_set()["metadata"]["uid"], services, plane.do("GET", f"{api}/configmaps/yakt")["data"]

    def replace_a_pod() -> Any:
        """No kubelet makes the pods ready, so the controller replaces a pod only when it is deleted."""
        eventually(lambda: (one := stateful_set())["status"]["observedGeneration"] == one["metadata"]["generation"])
        plane.ask("DELETE", f"{api}/pods/yakt-2")
        eventually(lambda: plane.ask("GET", f"{api}/pods/yakt-2")[0] == 200)
        pod = plane.do("GET", f"{api}/pods/yakt-2")
        assert {"name": "data", "persistentVolumeClaim": {"claimName": "data-yakt-2"}} in pod["spec"]["volumes"]
        return pod

    upgrade({}, chart=released_chart("02bb32f6", tmp_path))
    eventually(lambda: len(claims()) == 3)
    before, spec = identity(), stateful_set()["spec"]
    upgrade({}, "--reuse-values")
    assert (identity(), stateful_set()["spec"]) == (before, spec), "no pod is restarted"

    notes = upgrade(COMPANY, "--reuse-values")
    assert "WARNING: service.type=LoadBalancer exposes the nodes outside Kubernetes without authentication" in notes
    pod = replace_a_pod()
    assert (pod["metadata"]["labels"]["team"], pod["spec"]["serviceAccountName"]) == ("streaming", "yakt")
    assert plane.do("GET", f"{api}/services/yakt")["spec"]["type"] == "LoadBalancer"
    assert identity() == before

    upgrade({**COMPANY, "commonLabels": {"team": "platform"}, "service": {"type": "NodePort"}})
    assert identity() == before

    old_defaults = {"minReadySeconds": spec["minReadySeconds"], "image": {"tag": "latest"}}
    upgrade(old_defaults, "--reset-values")
    assert (identity(), stateful_set()["spec"]) == (before, spec), "the pods do not refer to the deleted account"
    assert replace_a_pod()["spec"]["serviceAccountName"] == "default"
    assert plane.do("GET", f"{api}/services/yakt")["spec"]["type"] == "ClusterIP"


def add_secrets(kubelet: Kubelet, directory: Path) -> None:
    """One certificate for all pods, and the first password."""
    domain = f"{kubelet.namespace}.svc.cluster.local"
    make_authority(directory)
    make_certificates(directory, {0: [f"*.yakt-nodes.{domain}", f"yakt.{domain}"]}, [])
    files = {"tls.crt": "node0.pem", "tls.key": "node0.key", "ca.crt": "ca.pem"}
    secrets = {
        "yakt-tls": {key: (directory / name).read_text() for key, name in files.items()},
        "yakt-admin": {"username": "admin", "password": PASSWORD},
    }
    for name, data in secrets.items():
        kubelet.plane.do("POST", f"{kubelet.api}/secrets", {"metadata": {"name": name}, "stringData": data})


def start_with_late_dns(release: Release) -> None:
    kubelet = release.kubelet
    kubelet.has_dns = False
    release.upgrade()
    release.wait(running=3, ready=[])
    kubelet.run_until(lambda: all("cannot be reached" in pod.log.read_text() for pod in kubelet.started))
    assert kubelet.get(release.pod(0), "/readyz") == (503, "not ready\n")
    kubelet.has_dns = True
    release.wait(running=3, ready=[0, 1, 2])
    kubelet.run_until(lambda: any("first password is set" in pod.log.read_text() for pod in kubelet.started))
    assert kubelet.get(release.pod(0), "/metrics")[0] == 401
    by_service = "--user", f"admin:{PASSWORD}", "--header", f"host: yakt.{kubelet.namespace}"
    assert kubelet.get(release.pod(1), "/status", *by_service)[0] == 200
    release.write(0, "installed")


def update_one_after_the_other(release: Release) -> None:
    kubelet, stopped = release.kubelet, list[str]()

    def check(pod: Pod) -> None:
        """Each node that has come back votes before the next one goes."""
        assert all(kubelet.pods[name].was_ready for name in stopped[-1:]), f"{pod.name} is stopped too early"
        stopped.append(pod.name)

    kubelet.before_stop = check
    release.upgrade(settings={"log": {"retention_ms": 86_400_000}})
    release.wait(running=3, ready=[0, 1, 2])
    kubelet.before_stop = lambda _pod: None
    print("# started:", *(f"{pod.name}={pod.address}" for pod in kubelet.started))
    assert stopped == ["yakt-2", "yakt-1", "yakt-0"]
    release.write(1, "updated")


def replace_a_volume(release: Release) -> None:
    kubelet = release.kubelet
    release.lose_volume(1)
    release.wait(running=3, ready=[0, 2])
    kubelet.run_until(lambda: kubelet.get(release.pod(1), "/readyz")[0] == 200)
    assert kubelet.get(release.pod(1), "/voterz") == (503, "not ready\n")
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "yakt-0"}}
    path = f"{kubelet.api}/pods/yakt-0/eviction?dryRun=All"
    eventually(lambda: kubelet.plane.ask("POST", path, eviction)[0] == 429)
    release.yakt(0, f"quorum ensure id=1 address={release.address(1)} {WAIT}")
    release.wait(running=3, ready=[0, 1, 2])


def back_up(release: Release) -> None:
    kubelet = release.kubelet
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    kubelet.plane.do("POST", f"{kubelet.api}/persistentvolumeclaims", {"metadata": {"name": "backups"}, "spec": claim})
    directory = kubelet.claimed("backups")
    directory.mkdir()
    old, foreign = directory / "secure.yakt.2001-01-01T000000Z.backup", directory / "secure.yakt.by-hand.backup"
    old.touch()
    foreign.touch()
    job = kubelet.plane.do("GET", "/apis/batch/v1/namespaces/secure/cronjobs/yakt-backup")["spec"]["jobTemplate"]
    pod = job["spec"]["template"]
    pod["metadata"]["name"] = "backup"
    kubelet.plane.do("POST", f"{kubelet.api}/pods", pod)
    kubelet.run_until(lambda: "backup" in kubelet.pods and kubelet.pods["backup"].process.poll() is not None)
    print(kubelet.pods["backup"].log.read_text(), end="")
    [saved] = set(directory.glob("*.backup")) - {foreign}
    assert saved != old
    assert b"updated" in saved.read_bytes()
    assert foreign.exists()
    kubelet.plane.do("DELETE", f"{kubelet.api}/pods/backup")


def grow_and_shrink(release: Release) -> None:
    old = [release.pod(node) for node in range(3)]
    release.upgrade(replicas=5)
    release.wait(running=5, ready=[0, 1, 2])
    for node in (3, 4):
        release.yakt(0, f"quorum ensure id={node} address={release.address(node)} {WAIT}")
    release.wait(running=5, ready=[0, 1, 2, 3, 4])
    release.write(4, "five")
    for node in (4, 3):
        release.yakt(0, f"quorum ensure id={node} votes=false {WAIT}")
    release.upgrade(replicas=3)
    release.wait(running=3, ready=[0, 1, 2])
    assert [release.pod(node) for node in range(3)] == old, "none was restarted"


def test_the_life_of_a_cluster_with_tls_and_logins(plane: ControlPlane, tmp_path: Path) -> None:
    with running_kubelet(plane, "secure", tmp_path) as kubelet:
        add_secrets(kubelet, tmp_path / "certs")
        release = Release(kubelet, dict(SECURE))
        start_with_late_dns(release)
        update_one_after_the_other(release)
        replace_a_volume(release)
        back_up(release)
        grow_and_shrink(release)
        release.check_data(1)


def test_a_release_that_has_shrunk_leaves_no_file_that_lets_a_minority_found_a_cluster(plane: ControlPlane) -> None:
    plane.make_namespace("shrunk")
    for replicas, named in ((2, 2), (5, 5), (3, 3), (2, 3), (0, 3), (7, 7), (3, 4)):
        words = "upgrade", "--install", "--disable-openapi-validation", "--namespace=shrunk", "yakt"
        helm(plane.home, *words, values={"replicas": replicas})
        text = plane.do("GET", "/api/v1/namespaces/shrunk/configmaps/yakt")["data"]["node.toml"]
        assert text.count("{ id = ") == named


@pytest.mark.before_release
def test_no_change_of_replicas_loses_data(plane: ControlPlane, tmp_path: Path) -> None:
    with running_kubelet(plane, "sizes", tmp_path) as kubelet:
        release = Release(kubelet, {})
        release.upgrade(replicas=1, beginAlone=True)
        release.wait(running=1, ready=[0])
        release.write(0, "one")

        release.upgrade(replicas=3, beginAlone=False)  # Two empty nodes of three must not begin a cluster.
        release.wait(running=3, ready=[0], updated=False)
        for node in (1, 2):
            release.yakt(0, f"quorum ensure id={node} {WAIT}")
        release.wait(running=3, ready=[0, 1, 2])
        release.write(2, "three")

        release.upgrade(replicas=1)  # by mistake, while all three vote, and then the only volume that is in use is lost
        release.wait(running=1, ready=[])
        release.lose_volume(0)
        release.wait(running=1, ready=[])
        assert "NO_LEADER" in release.yakt(0, "quota set user=lost producer_byte_rate=1 timeout=3000", status=3)

        release.upgrade(replicas=3)  # with the volumes that were left
        release.wait(running=3, ready=[1, 2])
        release.yakt(1, f"quorum ensure id=0 {WAIT}")
        release.wait(running=3, ready=[0, 1, 2])
        release.check_data(0)

        words = "upgrade", "--namespace=sizes", "yakt"
        assert "Forbidden" in helm(plane.home, *words, values={"firstId": 10}, status=1).stderr


@pytest.mark.before_release
def test_a_backup_is_restored_in_pods_that_run_no_node(plane: ControlPlane, tmp_path: Path) -> None:
    with running_kubelet(plane, "restored", tmp_path) as kubelet:
        release = Release(kubelet, {})
        release.upgrade(replicas=2)
        release.wait(running=2, ready=[0, 1])
        release.write(0, "saved")
        release.yakt(0, "snapshot save /var/lib/yakt/monday.backup")
        release.yakt(0, f"quota set user=later producer_byte_rate=1 {WAIT}")

        release.upgrade(maintenance=True)
        plane.do("DELETE", f"{kubelet.api}/pods")
        release.wait(running=2, ready=[0, 1])
        for pod in kubelet.pods.values():
            pod.exec("mv /var/lib/yakt/data /var/lib/yakt/data.old")
        restore = "yakt snapshot restore - --config /etc/yakt/config/node.toml --one-node"
        release.pod(0).exec(f"sh -c '{restore} < /var/lib/yakt/monday.backup'")

        release.upgrade(maintenance=False)
        plane.do("DELETE", f"{kubelet.api}/pods")
        release.wait(running=2, ready=[0, 1])
        release.check_data(1)


@pytest.fixture(scope="class")
def scheduler(plane: ControlPlane) -> Iterator[None]:
    with running_scheduler(plane):
        yield


@pytest.mark.usefixtures("scheduler")
class TestSeparateMachines:
    PODS = ("yakt-0", "yakt-1", "yakt-2")
    WARNING = "separateMachines does not apply yet"

    def test_the_nodes_of_a_new_release_share_a_machine_only_with_other_pods(self, plane: ControlPlane) -> None:
        site = Site(plane, "new")
        site.add_machines("a", "b")
        site.upgrade("yakt", backup=SECURE["backup"])
        for pod in self.PODS:
            site.bind(f"data-{pod}")
        placed = {site.machine_of(pod): pod for pod in self.PODS}
        assert set(placed) == {"a", "b", None}

        site.upgrade("yakt-other", replicas=2)
        site.bind("data-yakt-other-0")
        site.start_backup("yakt")
        assert site.machine_of("yakt-other-0")
        assert site.machine_of("backup")

        assert self.WARNING not in site.upgrade("yakt")
        assert site.replace(placed[None]) is None, "a pending pod does not lift the rule"
        site.add_machines("c")
        eventually(lambda: site.machine_of(placed[None]) == "c")

    def test_a_release_whose_volumes_share_a_machine_still_upgrades(self, plane: ControlPlane, tmp_path: Path) -> None:
        site = Site(plane, "crowded")
        site.add_machines("d", "e")
        site.upgrade("yakt", chart=released_chart("1699d8d2", tmp_path))
        for pod, machine in zip(self.PODS, "ded", strict=True):
            site.bind(f"data-{pod}", machine)
            assert site.machine_of(pod) == machine

        for option in ("--reuse-values", "--reset-values"):
            notes = site.upgrade("yakt", option)
            assert site.replace("yakt-2") == "d"
            assert self.WARNING in notes
            assert ("minReadySeconds is 10" in notes) == (option == "--reuse-values")

        plane.do("DELETE", "/api/v1/namespaces/crowded/configmaps/yakt")  # `helm uninstall` leaves only the claims.
        assert self.WARNING in site.upgrade("yakt")

    @pytest.mark.before_release
    def test_a_release_whose_pods_are_apart_gets_the_rule(self, plane: ControlPlane, tmp_path: Path) -> None:
        site = Site(plane, "spread")
        site.add_machines("f", "g", "h")
        site.upgrade("yakt", chart=released_chart("1699d8d2", tmp_path))
        for pod, machine in zip(self.PODS, "fgh", strict=True):
            site.bind(f"data-{pod}", machine)
        assert [site.machine_of(pod) for pod in self.PODS] == ["f", "g", "h"]

        assert self.WARNING not in site.upgrade("yakt", "--reuse-values")
        assert [site.replace(pod) for pod in self.PODS] == ["f", "g", "h"]
        site.upgrade("yakt", replicas=4)
        site.bind("data-yakt-3")
        assert site.machine_of("yakt-3") is None
