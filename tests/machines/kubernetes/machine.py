"""Makes a guest a machine of Kubernetes, with containerd, a kubelet and kube-proxy."""

import json
import shutil

from tests.machines.kubernetes.images import SANDBOX_IMAGE
from tests.machines.network import HOST_ADDRESS

POD_RANGE = "10.244.0.0/24"
_CONTAINERD = f"""\
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{SANDBOX_IMAGE}"
disable_apparmor = true
cni = {{ bin_dir = "/usr/lib/cni", conf_dir = "/etc/cni/net.d" }}
"""
_BRIDGE = {
    "type": "bridge",
    "isDefaultGateway": True,
    "hairpinMode": True,
    "ipam": {"type": "host-local", "subnet": POD_RANGE},
}
_KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "clusterDNS": [HOST_ADDRESS],
    "clusterDomain": "cluster.local",
    # Only the guests' network namespace can reach the kubelet.
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"},
    "runtimeRequestTimeout": "10m",
    "localStorageCapacityIsolation": False,
}


def start_containerd(guest):
    guest.write("/etc/containerd/config.toml", _CONTAINERD)
    network = {"cniVersion": "1.0.0", "name": "pods", "plugins": [_BRIDGE]}
    guest.write("/etc/cni/net.d/pods.conflist", json.dumps(network))
    guest.run(f"""
        modprobe -a ipv6 overlay br_netfilter veth nf_conntrack
        sysctl net.ipv4.ip_forward=1
        ip route replace default via {HOST_ADDRESS}
        systemctl set-environment GODEBUG=asyncpreemptoff=1  # Signals are expensive under User-Mode Linux.
        systemctl start containerd""")


def import_images(guest):
    guest.run("for file in /mnt/*.tar; do GODEBUG=asyncpreemptoff=1 ctr -n k8s.io images import $file; done")


def start_kubelet(guest, shared, kubeconfig):
    for program in ("kubelet", "kube-proxy"):
        shutil.copy(shutil.which(program), shared)
    guest.write("/etc/kubeconfig", kubeconfig.read_text())
    guest.write("/etc/kubelet.json", json.dumps(_KUBELET))

    # The kubelet needs a clock speed, which User-Mode Linux does not report.
    guest.write("/run/cpuinfo", "".join(f"processor\t: {core}\ncpu MHz\t\t: 2000.000\n\n" for core in (0, 1)))
    guest.run(f"""
        mount --bind /run/cpuinfo /proc/cpuinfo
        start() {{ systemd-run --unit $1 --property Restart=always /mnt/"$@" --kubeconfig /etc/kubeconfig; }}
        start kubelet --config /etc/kubelet.json --node-ip {guest.address} --housekeeping-interval 55s
        start kube-proxy --conntrack-max-per-core 0""")
