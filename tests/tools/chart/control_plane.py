"""Kubernetes' own API server and controllers, on the loopback interface, with helm and kubectl for them.

There is no kubelet: `tests.tools.chart.pods` runs the pods. Only `tests.tools.chart.placement` starts a scheduler.
"""

import http.client
import json
import os
import secrets
import shutil
import socket
import ssl
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import Any

import attrs
import pytest
import yaml

from tests.support.archives import ONLY_DATA
from tests.support.polling import eventually

CHART = Path(__file__).parents[3] / "tools" / "chart"
PATIENCE_S = 240
"""Only a test that fails waits so long."""
WITH_THE_TEST = ("setpriv", "--pdeathsig", "KILL")
"""Put before a command, it ends the process even if the test is killed."""


def need(*programs: str) -> None:
    """Skip the test if one of these is missing."""
    if missing := [program for program in programs if shutil.which(program) is None]:
        pytest.skip(f"the chart's tests need {', '.join(missing)}: .ci/run shows how to install them")


def run(*command: object, text: str = "", status: int | None = 0) -> "subprocess.CompletedProcess[str]":
    """Run a command with this input, and check its exit status, unless that is None."""
    words = [*WITH_THE_TEST, *map(str, command)]
    done = subprocess.run(words, input=text, capture_output=True, text=True, timeout=PATIENCE_S, check=False)
    assert status is None or done.returncode == status, f"{words}\n{done.stdout}{done.stderr}"
    return done


def _accepting_open_ports(text: str) -> list[str]:
    """The options that the chart asks for if these values lack one of the two Secrets."""
    values = yaml.safe_load(text) or {}
    has_tls, has_logins = ((values.get(name) or {}).get("secretName") for name in ("tls", "logins"))
    if has_logins:
        return [] if has_tls else ["--set=settings.peer.tls=false"]
    return ["--set=settings.access.required=false"]


def helm(
    home: Path,
    *words: object,
    values: Mapping[str, Any] | str,
    status: int | None = 0,
    chart: Path = CHART,
    accepts_open_ports: bool = True,
) -> "subprocess.CompletedProcess[str]":
    """Run helm with nothing of the user's own settings, and with the cluster whose files are in `home`, if any.

    `values` can also be the text of a file. With `accepts_open_ports`, values without the two Secrets are accepted.
    """
    environment = ("env", "-i", f"PATH={os.environ['PATH']}", f"HOME={home}", f"KUBECONFIG={home}/kubeconfig")
    environment += ("GOGC=off",)  # Helm ends too soon to need its garbage collector.
    text = values if isinstance(values, str) else json.dumps(values)
    has_other_values = "--reuse-values" in words or any("values-production" in str(word) for word in words)
    if accepts_open_ports and not has_other_values:
        words += (*_accepting_open_ports(text),)
    return run(*environment, "helm", *words, chart, "--values", "-", text=text, status=status)


def released_chart(commit: str, directory: Path) -> Path:
    """Unpack the chart of an earlier commit into `directory`, or skip the test if the git history lacks that commit."""
    if run("git", "-C", CHART, "archive", "--output", directory / "old.tar", commit, status=None).returncode:
        pytest.skip(f"the history of the repository has no {commit}")
    shutil.unpack_archive(directory / "old.tar", directory / "old", **ONLY_DATA)
    return directory / "old"


def umbrella(directory: Path, *aliases: str, chart: Path = CHART) -> Path:
    """Make a chart that has this one under each alias."""
    shutil.copytree(chart, directory / "charts" / "yakt")
    dependencies = [{"name": "yakt", "version": ">0.0.0", "alias": alias} for alias in aliases]
    description = {"apiVersion": "v2", "name": "platform", "version": "1.0.0", "dependencies": dependencies}
    (directory / "Chart.yaml").write_text(json.dumps(description))
    return directory


@attrs.frozen
class ControlPlane:
    """A running API server. `home` has its files."""

    home: Path
    port: int
    token: str

    def ask(self, method: str, path: str, body: object = None) -> tuple[int, Any]:
        """The status and the JSON of a response."""
        context = ssl.create_default_context(cafile=self.home / "apiserver.crt")
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        with closing(http.client.HTTPSConnection("127.0.0.1", self.port, timeout=PATIENCE_S, context=context)) as api:
            headers = {"authorization": f"Bearer {self.token}", "content-type": kind}
            api.request(method, path, None if body is None else json.dumps(body), headers)
            response = api.getresponse()
            text = response.read()
        return response.status, json.loads(text) if text.startswith(b"{") else text

    def do(self, method: str, path: str, body: object = None) -> Any:
        """The JSON of the response to a request that must succeed."""
        status, answer = self.ask(method, path, body)
        assert status < 300, answer
        return answer

    def kubectl(self, *words: str, text: str = "", status: int = 0) -> "subprocess.CompletedProcess[str]":
        """Run kubectl with this input."""
        own = f"--kubeconfig={self.home}/kubeconfig", f"--cache-dir={self.home}/cache"
        return run("kubectl", *own, *words, text=text, status=status)

    def make_namespace(self, name: str) -> None:
        """One with the Pod Security level "restricted"."""
        labels = {f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "warn")}
        self.do("POST", "/api/v1/namespaces", {"metadata": {"name": name, "labels": labels}})
        self.do("POST", f"/api/v1/namespaces/{name}/serviceaccounts", {"metadata": {"name": "default"}})


@contextmanager
def running_control_plane(home: Path) -> Iterator[ControlPlane]:
    """Start etcd, the API server, and the controllers of StatefulSets and disruption budgets."""
    need("setpriv", "openssl", "etcd", "kube-apiserver", "kube-controller-manager", "kubectl", "helm")
    with socket.create_server(("127.0.0.1", 0)) as probe:
        plane = ControlPlane(home, probe.getsockname()[1], secrets.token_hex(16))
    (home / "tokens").write_text(f"{plane.token},test,test,system:masters\n")
    cluster = {"server": f"https://127.0.0.1:{plane.port}", "certificate-authority": f"{home}/apiserver.crt"}
    (home / "kubeconfig").write_text(kubeconfig(cluster, plane.token))
    run("openssl", "ecparam", "-genkey", "-name", "prime256v1", "-noout", "-out", home / "accounts.key")
    with ExitStack() as stack:

        def start(program: str, *options: str) -> "subprocess.Popen[bytes]":
            log = stack.enter_context((home / f"{program}.log").open("wb"))
            command = [*WITH_THE_TEST, program, *options]
            process = stack.enter_context(subprocess.Popen(command, cwd=home, stdout=log, stderr=log))
            stack.callback(process.kill)
            return process

        def is_ready() -> bool:
            assert server.poll() is None, (home / "kube-apiserver.log").read_text()[-3000:]
            with suppress(OSError):
                return plane.ask("GET", "/readyz")[0] == 200
            return False

        start("etcd", *ETCD_OPTIONS)
        server = start("kube-apiserver", f"--secure-port={plane.port}", f"--cert-dir={home}", *_ON_LOOPBACK)
        eventually(is_ready, within_s=PATIENCE_S)
        start("kube-controller-manager", *CLIENT_OPTIONS, "--controllers=statefulset,disruption")
        yield plane


def local_volume(machine: str, path: str) -> dict[str, Any]:
    """The specification of a PersistentVolume that only one machine can use."""
    on_machine = {"key": "kubernetes.io/hostname", "operator": "In", "values": [machine]}
    return {
        "capacity": {"storage": "2Gi"},
        "accessModes": ["ReadWriteOnce"],
        "local": {"path": path},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_machine]}]}},
    }


def kubeconfig(cluster: Mapping[str, object], token: str) -> str:
    settings = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "current-context": "test",
    }
    return json.dumps(settings)


SERVICE_RANGE = "10.96.0.0/24"
ETCD_OPTIONS: Sequence[str] = (  # on sockets in its working directory, whose names have to look like addresses
    "--listen-client-urls=unix://clients:0",
    "--advertise-client-urls=unix://clients:0",
    "--listen-peer-urls=unix://peers:0",
    "--initial-advertise-peer-urls=unix://peers:0",
    "--initial-cluster=default=unix://peers:0",
    "--unsafe-no-fsync",
)
API_SERVER_OPTIONS: Sequence[str] = (
    "--etcd-servers=unix://clients:0",
    "--endpoint-reconciler-type=none",
    f"--service-cluster-ip-range={SERVICE_RANGE}",
    "--token-auth-file=tokens",
    "--authorization-mode=RBAC",
    "--service-account-issuer=test",
    "--service-account-key-file=accounts.key",
    "--service-account-signing-key-file=accounts.key",
    "--disable-admission-plugins=TaintNodesByCondition",  # its controller does not run
)
_ON_LOOPBACK: Sequence[str] = (
    *API_SERVER_OPTIONS,
    "--bind-address=127.0.0.1",
    "--advertise-address=127.0.0.1",
    "--disable-admission-plugins=StorageObjectInUseProtection",  # its controller does not run
)
CLIENT_OPTIONS: Sequence[str] = ("--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0")
SCHEDULER_OPTIONS: Sequence[str] = (
    *CLIENT_OPTIONS,
    "--pod-max-in-unschedulable-pods-duration=10s",  # The scheduler can miss that a claim was bound.
)
