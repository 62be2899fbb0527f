module yakt/tests/bench/fleet

go 1.22
