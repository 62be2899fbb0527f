"""A pytest plugin that writes each failure to a file at once, so that no interruption of the run can hide it."""

import os


def pytest_addoption(parser):
    parser.addoption("--failure-file")


def pytest_configure(config):
    if not hasattr(config, "workerinput"):
        config.pluginmanager.register(Writer(config.option.failure_file))


class Writer:
    def __init__(self, path):
        self._path = path

    def pytest_runtest_logreport(self, report):
        if report.failed:
            with open(self._path, "a", errors="replace") as file:
                print(f"FAILED {report.nodeid}\n{report.longreprtext}\n", file=file, flush=True)
                os.fsync(file.fileno())
