"""Starts a broker's JVM through another program, such as `env` or `nsenter`."""

import shutil

import attrs

from yakt.lab.dev.brokers import BrokerProcess
from yakt.lab.dev.releases import Release


@attrs.frozen
class _LaunchedRelease(Release):
    launcher: tuple[str, ...]
    inner: Release

    def command(self, *arguments, **options):
        return [*self.launcher, *self.inner.command(*arguments, **options)]


def launch_with(broker: BrokerProcess, program: str, *arguments: str) -> None:
    """Put these words before the broker's command, from its next start on. The program must exec that command."""
    inner = broker.release
    broker.release = _LaunchedRelease(inner.version, inner.jars, inner.java, (shutil.which(program), *arguments), inner)
