from tests.bench.distance.report import FASTER, Figure, table

SECONDS = Figure("seconds", 1, (FASTER, ("before",)))


def rows(**seconds):
    rounds = {system: [{SECONDS: value} if value else {} for value in own] for system, own in seconds.items()}
    return [" ".join(line.split()) for line in table("title", rounds).splitlines()[2:]]


def test_a_ratio_is_taken_to_the_faster_rival_of_the_same_round():
    assert rows(yakt=[1, 2, 6], kafka=[2, 9, 3], etcd=[4, 8, 6]) == [
        "seconds 2.0 (1.0-6.0) 3.0 (2.0-9.0) 6.0 (4.0-8.0)",
        "yakt / the faster of kafka and etcd 0.50 (0.25-2.00)",
    ]


def test_a_failed_round_is_shown_and_does_not_shift_the_others():
    assert rows(yakt=[None, 2], before=[1, 4]) == [
        "seconds 2.0 (2.0-2.0) 2.5 (1.0-4.0)",
        "yakt / before 0.50 (0.50-0.50)",
        "FAILED rounds, which are left out 1 0",
    ]
