"""Releases whose pods Kubernetes' scheduler assigns to machines. The machines are only objects, so no pod runs."""

import subprocess
from contextlib import contextmanager

from tests.support.polling import eventually
from tests.tools.chart.control_plane import CHART, SCHEDULER_OPTIONS, WITH_THE_TEST, helm, local_volume, need


@contextmanager
def running_scheduler(plane):
    need("kube-scheduler")
    command = [*WITH_THE_TEST, "kube-scheduler", *SCHEDULER_OPTIONS]
    with (
        open(plane.home / "kube-scheduler.log", "ab") as log,
        subprocess.Popen(command, cwd=plane.home, stdout=log, stderr=log) as scheduler,
    ):
        try:
            yield
        finally:
            scheduler.kill()


class Site:
    """A namespace with machines of its own."""

    def __init__(self, plane, name):
        self._plane = plane
        self._name = name
        self._api = f"/api/v1/namespaces/{name}"
        plane.make_namespace(name)

    def add_machines(self, *names):
        for name in names:
            labels = {"kubernetes.io/hostname": name, "site": self._name}
            room = {"cpu": "64", "memory": "64Gi", "pods": "100"}
            machine = {"metadata": {"name": name, "labels": labels}, "status": {"capacity": room}}
            self._plane.do("POST", "/api/v1/nodes", machine)

    def upgrade(self, release, *options, chart=CHART, **values):
        """Install or upgrade with the production values, and return helm's notes."""
        words = "upgrade", "--install", "--disable-openapi-validation", "--namespace", self._name, *options
        production = "--values", chart / "values-production.yaml"
        values["nodeSelector"] = {"site": self._name}
        notes = helm(self._plane.home, *words, *production, release, values=values, chart=chart).stdout

        path = f"/apis/apps/v1/namespaces/{self._name}/statefulsets/{release}"
        eventually(
            lambda: self._plane.do("GET", path),
            lambda found: found["status"].get("observedGeneration") == found["metadata"]["generation"],
        )
        return notes

    def bind(self, claim, machine=None):
        """Give a claim a local volume on this machine, or one that all machines can use."""
        name = f"{self._name}-{claim}"
        spec = local_volume(machine, "/srv")
        if machine is None:
            del spec["nodeAffinity"]
            spec["hostPath"] = spec.pop("local")

        bound = {"metadata": {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}}, "spec": {"volumeName": name}}
        eventually(lambda: self._plane.ask("PATCH", f"{self._api}/persistentvolumeclaims/{claim}", bound)[0] == 200)
        # The volume comes last, because its creation makes the scheduler try again at once.
        self._plane.do("POST", "/api/v1/persistentvolumes", {"metadata": {"name": name}, "spec": spec})

    def start_backup(self, release):
        """Create the pod `backup` as the release's CronJob would, with the claim `backups`."""
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        self._plane.do("POST", f"{self._api}/persistentvolumeclaims", {"metadata": {"name": "backups"}, "spec": claim})
        self.bind("backups")

        cron_job = self._plane.do("GET", f"/apis/batch/v1/namespaces/{self._name}/cronjobs/{release}-backup")
        pod = cron_job["spec"]["jobTemplate"]["spec"]["template"]
        pod["metadata"]["name"] = "backup"
        self._plane.do("POST", f"{self._api}/pods", pod)

    def replace(self, pod):
        """Delete a pod, as a rolling update would, and return the machine of its successor."""
        self._plane.do("DELETE", f"{self._api}/pods/{pod}?gracePeriodSeconds=0")
        return self.machine_of(pod)

    def machine_of(self, pod):
        """Wait for the scheduler's decision. None means that an anti-affinity keeps the pod pending."""
        _, found = eventually(
            lambda: self._plane.ask("GET", f"{self._api}/pods/{pod}"),
            lambda reply: reply[0] == 200 and ("nodeName" in reply[1]["spec"] or "anti-affinity" in str(reply[1])),
        )
        return found["spec"].get("nodeName")
