"""No client sees a new cluster without the feature levels that it starts with."""

import trio

from tests.kafka.harness import Quorum
from tests.node.cluster import Cluster, parse


async def test_a_new_node_never_lists_a_metadata_version_of_0(autojump_clock):
    node_ids = (1, 2, 3)
    answers = {"FEATURE LIST": [], "FEATURE LIST read=local": []}
    asked = []

    async def submit(service, line):
        answer = await service.submit(parse(line))
        answers[line].append({row.pairs["name"]: row.pairs["level"] for row in answer.rows}.get("metadata.version"))

    def ask_after_each_message():
        for server in quorum.servers.values():
            for line in answers:
                asked.append(line)
                nursery.start_soon(submit, server.service, line)
        return all(len(quorum.node(node_id).driver.loader.image.features) for node_id in node_ids)

    async with trio.open_nursery() as nursery:
        quorum = Quorum(Cluster(size=3, eager=node_ids, trio_clock=True), nursery)
        for node_id in node_ids:
            await quorum.start(node_id)
        await quorum.run_until(ask_after_each_message)
        await quorum.run_until(lambda: sum(map(len, answers.values())) == len(asked))
        nursery.cancel_scope.cancel()

    [level] = set(answers["FEATURE LIST"])
    assert level > 0
    assert set(answers["FEATURE LIST read=local"]) == {None, level}
