import pytest

from tests.bench.degraded.network import missing_requirement, run_isolated
from tests.kafka.lab.releases import SHARED


@pytest.fixture
def isolated(kafka_tools, tmp_path):
    """Runs `scenario(directory, *arguments)` in a process and a network of its own.

    pytest does not rewrite the assertions in that process, so each of them needs a message.
    """
    if problem := missing_requirement():
        pytest.skip(problem)
    for version in SHARED:
        kafka_tools(version)  # Nothing can be downloaded from within the namespaces.

    def run(scenario, *arguments):
        assert run_isolated(scenario, tmp_path, *arguments), "the traceback is in the captured stderr"

    return run
