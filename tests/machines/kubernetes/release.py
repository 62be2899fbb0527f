"""The release `yakt`, whose operator types the scripts of docs/kubernetes.md."""

import re

import yaml

from tests.machines.kubernetes.images import REGISTRY
from tests.support import manual
from yakt.ops.certs import make_authority, make_certificates

PAGE = "kubernetes.md"
_NODES = 3
_ADMIN_PASSWORD = {"name": "YAKT_PASSWORD", "valueFrom": {"secretKeyRef": {"name": "yakt-admin", "key": "password"}}}
"""No terminal answers the prompts of `kubectl exec -it`."""


def documented(heading):
    """The YAML examples of a section."""
    return [yaml.safe_load(text) for text in manual.scripts(PAGE, heading, "yaml")]


class Release:
    """The operator works in `directory`."""

    def __init__(self, kubernetes, directory):
        self.kubernetes = kubernetes
        self.directory = directory
        self.certificates = directory / "certs"
        self.is_production = False

        certificate, values = documented("Install")
        (directory / "yakt.yaml").write_text(yaml.safe_dump({**values, "extraEnv": [_ADMIN_PASSWORD]}))
        make_authority(self.certificates)
        make_certificates(self.certificates, {0: certificate["spec"]["dnsNames"]}, [])
        self.store_certificate()

    def store_certificate(self):
        """Write the Secret as cert-manager would."""
        files = "tls.crt=certs/node0.pem,tls.key=certs/node0.key,ca.crt=certs/ca.pem"
        secret = f"kubectl create secret generic yakt-tls --from-file={files} --dry-run=client --output=json"
        self.run(f"{secret} | kubectl apply --namespace=kafka --server-side --validate=false -f-")

    def check_out(self, wheel):
        """Use the chart and the image that belong to this wheel."""
        (self.directory / "tools").unlink(missing_ok=True)
        (self.directory / "tools").symlink_to(wheel.sources / "tools")
        self.set(image={"repository": f"{REGISTRY}/yakt", "tag": wheel.version})

    def set(self, **values):
        file = self.directory / "yakt.yaml"
        file.write_text(yaml.safe_dump(yaml.safe_load(file.read_text()) | values))

    def follow(self, heading, number, replacements=None):
        """Run one script of a section, counting from 0."""
        script = manual.scripts(PAGE, heading)[number]
        for placeholder, text in (replacements or {}).items():
            assert placeholder in script
            script = script.replace(placeholder, text)
        if self.is_production:
            script = script.replace("-f yakt.yaml", "-f tools/chart/values-production.yaml -f yakt.yaml")
        before, *rest = re.split(r"(?m)^(kubectl delete pod .*)\n", script, maxsplit=1)
        printed = self.run(before)
        if rest:
            deletion, after = rest
            printed += self.delete_pods(deletion) + self.run(after)
        return printed

    def delete_pods(self, command):
        """Delete all nodes' pods. As the manual says, interrupt the command if it still waits when the new pods run."""
        old = {pod["metadata"]["uid"] for pod in self.pods()}

        def is_new_and_running(pod):
            is_old = pod["metadata"]["uid"] in old or "deletionTimestamp" in pod["metadata"]
            return not is_old and pod["status"]["phase"] == "Running"

        return self.run(command, interrupt_when=lambda: sum(map(is_new_and_running, self.pods())) == _NODES)

    def run(self, script, **options):
        return self.kubernetes.run(script, directory=self.directory, **options)

    def yakt(self, command, **options):
        return self.run(f"kubectl exec -i yakt-0 -- yakt {command} --timeout 2min", **options)

    def pods(self):
        """The nodes' pods, by ascending id."""
        pods = self.kubernetes.get("pods")
        return [pod for pod in pods if pod["metadata"]["labels"].get("app.kubernetes.io/component") == "node"]

    def remove(self):
        """Show the logs, and delete everything."""
        self.run("kubectl get pods,events; kubectl logs --prefix --tail=60 -l app.kubernetes.io/name=yakt", check=False)
        self.run("helm uninstall --ignore-not-found yakt; kubectl delete --all jobs,pods,pvc,secrets")
