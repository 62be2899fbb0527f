"""The results of the release tests: which of them count for a commit, which parts are left, and their table."""

from typing import NamedTuple


class Result(NamedTuple):
    part: str
    commit: str
    has_passed: bool
    seconds: int
    summary: str


class Request(NamedTuple):
    """The user has named a part on this commit, so its results on earlier commits no longer count."""

    part: str
    commit: str


class Since(NamedTuple):
    """The user has decided that the results from the commit `first` on count for `commit`, but for no later commit."""

    first: str
    commit: str


class Results:
    """The results on `commits`, in the order of their runs. The commits start with the newest, the one to release."""

    def __init__(self, results, requests, commits):
        self._commits = commits
        self._head = commits[0]
        self._requests = requests
        self._results = [result for result in results if result.commit in commits]
        self._last = {result.part: result for result in results}

    def of(self, part):
        """The runs of a part. There are none while a request, or a failure on another commit, is newer than those."""
        runs = [result for result in self._results if result.part == part]
        if not runs:
            return []

        # After an amend or a rebase, the code on which the part has failed can be here under another commit.
        last = self._last[part]
        if not last.has_passed and last.commit not in self._commits:
            return []
        later_commits = self._commits[: self._commits.index(runs[-1].commit)]
        if any(Request(part, commit) in self._requests for commit in later_commits):
            return []
        return runs

    def has_passed(self, part):
        runs = self.of(part)
        return bool(runs) and runs[-1].has_passed

    def must_run(self, part, *, repeats_failed):
        """A failure stands for its commit."""
        if self.has_passed(part):
            return False
        has_failed_on_head = any(result.commit == self._head for result in self.of(part))
        return repeats_failed or not has_failed_on_head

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
