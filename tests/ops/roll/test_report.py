"""How often a wait is printed."""

from yakt.ops.roll import report


def test_a_changing_count_is_printed_only_now_and_then_but_a_new_reason_at_once(capsys, monkeypatch):
    output = report.Report()
    for reason in "lags: 3", "lags: 2", "is down", "is down", "lags: 2":
        output.waiting(reason)
    monkeypatch.setattr(report, "DETAILS_S", 0)
    output.waiting("lags: 1")
    assert capsys.readouterr().out.split('"')[1::2] == ["lags: 3", "is down", "lags: 2", "lags: 1"]
