"""One Kubernetes cluster, which has the images of the working tree and of the latest release."""

import tempfile
from pathlib import Path

import pytest

from tests.machines.kubernetes.cluster import running_kubernetes
from tests.machines.kubernetes.images import Builder
from tests.machines.kubernetes.machine import import_images
from tests.machines.kubernetes.release import Release
from tests.machines.network import isolated_network
from tests.tools.chart.control_plane import need


@pytest.fixture(scope="module")
def kubernetes(tmp_path_factory, shared, old_wheel, new_wheel):
    need("buildah", "coredns", "etcd", "helm", "kcat", "kube-apiserver", "kubectl", "kubelet", "micromamba", "openssl")
    with isolated_network() as network:
        with tempfile.TemporaryDirectory() as storage:
            builder = Builder(network, Path(storage), shared)
            builder.build(old_wheel)
            builder.build(new_wheel)

        with running_kubernetes(network, tmp_path_factory.mktemp("kubernetes"), shared) as running:
            import_images(running.guest)
            yield running


@pytest.fixture
def release(kubernetes, tmp_path):
    release = Release(kubernetes, tmp_path)
    yield release
    release.remove()
