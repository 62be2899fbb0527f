"""The results of the release tests: which of them count for a commit, which parts are left, and their table."""

from typing import NamedTuple


class Result(NamedTuple):
    part: str
    commit: str
    has_passed: bool
    seconds: int
    summary: str


class Results:
    """The results on `commits`, in the order of their runs. The first of those commits is the one to be released."""

    def __init__(self, results, commits):
        self._head = commits[0]
        self._results = [result for result in results if result.commit in commits]

    def of(self, part):
        return [result for result in self._results if result.part == part]

    def has_passed(self, part):
        runs = self.of(part)
        return bool(runs) and runs[-1].has_passed

    def must_run(self, part, *, is_named, repeats_failed):
        """A failure stands for its commit. A success on an earlier commit stands unless the user names its part."""
        runs = self.of(part)
        if not runs:
            return True
        if runs[-1].commit == self._head:
            return repeats_failed and not runs[-1].has_passed
        return is_named or not runs[-1].has_passed

    def table(self, parts):
        lines = ["| part | commit | time | result |", "|---|---|---|---|"]
        for part in parts:
            lines.append(self._row(part))
        return "\n".join([*lines, "", self._verdict(parts)])

    def _row(self, part):
        if not self.of(part):
            return f"| {part} | | | not run |"
        *earlier, last = self.of(part)
        text = last.summary
        if not last.has_passed:
            text = f"FAILED: {text}"
        for result in earlier:
            if not result.has_passed:
                text += f"; failed before on {result.commit[:8]}"
        return f"| {part} | {last.commit[:8]} | {last.seconds} s | {text} |"

    def _verdict(self, parts):
        passed = [part for part in parts if self.has_passed(part)]
        left = [part for part in parts if not self.of(part)]
        if len(passed) < len(parts):
            failed_count = len(parts) - len(passed) - len(left)
            counts = f"{len(passed)} passed, {failed_count} failed, {len(left)} not run"
            return f"NOT PASSED: {self._head[:8]}. Parts: {counts}."
        on_head = [part for part in parts if self.of(part)[-1].commit == self._head]
        return f"PASSED: {self._head[:8]}. {len(on_head)} of {len(parts)} parts ran on that commit."
