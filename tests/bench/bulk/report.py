"""The table of a run, and the check that the quorums agree."""

from statistics import median


def compiler_share(results):
    results = list(results)
    return sum(one.compiler_ticks for one in results) / max(1, sum(one.total_ticks for one in results))


def check_agreement(outcomes):
    """`outcomes` has, by system, a digest for each step and for each part of the final state."""
    (first_system, first), *others = outcomes.items()
    for system, own in others:
        differing = [name for name in first if own[name] != first[name]]
        assert not differing, f"{first_system} and {system} differ in: {', '.join(differing)}"


def table(rounds):
    """The lines of a Markdown table. `rounds` has, by system, the results of each round by step."""
    systems = list(rounds)
    compared = [system for system in systems if system != "Kafka"] if "Kafka" in systems else []
    listed = ", ".join(systems)
    heads = [
        "step",
        "count",
        f"ms: {listed}",
        *(f"{system} to Kafka (range)" for system in compared),
        f"the leader's µs for each: {listed}",
        "a follower's µs",
        f"longest heartbeat, ms: {listed}",
        *(["Kafka's compiler"] if compared else []),
    ]
    lines = [heads, ["---"] * len(heads)]
    for step in rounds["YAKt"][0]:
        lines.append(_row(step, {system: [one[step] for one in rounds[system]] for system in systems}, compared))
    return [f"| {' | '.join(cells)} |" for cells in lines]


def _row(step, results, compared):
    def medians(figure, systems=results):
        return ", ".join(f"{median(map(figure, results[system])):.0f}" for system in systems)

    def ratio(system):
        ratios = [own.seconds / kafka.seconds for own, kafka in zip(results[system], results["Kafka"], strict=True)]
        return f"{median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"

    return [
        step,
        f"{results['YAKt'][0].count:,}",
        medians(lambda one: one.seconds * 1e3),
        *map(ratio, compared),
        medians(lambda one: one.leader_s / one.count * 1e6),
        medians(lambda one: one.follower_s / one.count * 1e6, ["YAKt"]),
        medians(lambda one: one.heartbeat_s * 1e3),
        *([f"{compiler_share(results['Kafka']):.0%}"] if compared else []),
    ]
