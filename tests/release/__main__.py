"""Run the parts of --before-release one after another, and print one table. Repeat the command to resume it.

The exit status is 0 only if all parts have passed, also those that you have not named.
"""

import argparse
import fcntl
import signal
import subprocess
import sys

from tests.parts import PARTS
from tests.release.attempts import DIRECTORY, Attempt, read_requests, read_results, request
from tests.release.results import Results


def parse_arguments():
    parser = argparse.ArgumentParser(prog="tools/test-release", description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help="run only these parts, in this order")
    parser.add_argument("--since", metavar="COMMIT", default="HEAD", help="also count results from this commit on")
    parser.add_argument("--again", action="store_true", help="repeat failed parts; the table keeps their failures")
    parser.add_argument("--table", action="store_true", help="only print the table")
    arguments = parser.parse_args()
    for part in arguments.parts:
        if part not in PARTS:
            parser.error(f"there is no part {part}: choose from {', '.join(PARTS)}")
    return arguments


def git(*words):
    done = subprocess.run(["git", *words], capture_output=True, text=True, check=False)
    if done.returncode != 0:
        sys.exit(f"git {' '.join(words)} has failed: {done.stderr.strip()}")
    return done.stdout.splitlines()


def commits_since(name):
    """HEAD comes first, and the named commit last."""
    [first] = git("rev-parse", "--verify", f"{name}^{{commit}}")
    if git("merge-base", first, "HEAD") != [first]:
        sys.exit(f"--since {name} is not in the history of HEAD: name the commit that was frozen for this release")
    return [*git("rev-list", "--topo-order", "--ancestry-path", f"{first}..HEAD"), first]


def check_tree_is(commit):
    if changes := git("status", "--porcelain"):
        sys.exit(f"Results count only for a commit, but the tree has changes ({changes[0].strip()}): commit them")
    if git("rev-parse", "HEAD") != [commit]:
        sys.exit("HEAD has changed while a part ran, so that part does not count: repeat the command")


def run_parts(arguments, commits):
    head = commits[0]
    check_tree_is(head)
    DIRECTORY.mkdir(exist_ok=True)
    with (DIRECTORY / "lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit("Release tests are still running in this checkout: wait for their pytest, or interrupt it")

        for part in arguments.parts:
            request(part, head)
        for part in arguments.parts or PARTS:
            results = Results(read_results(), read_requests(), commits)
            if not results.must_run(part, repeats_failed=arguments.again):
                continue
            attempt = Attempt(part, head)
            print(f"{part}: running; see {attempt.directory}/log", flush=True)
            result = attempt.run(lock.fileno())
            check_tree_is(head)
            attempt.keep(result)
            print(f"{part}: {result.summary} in {result.seconds} s", flush=True)


def main():
    arguments = parse_arguments()
    commits = commits_since(arguments.since)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # nohup ignores it.
        signal.signal(signal.SIGHUP, signal.default_int_handler)

    try:
        if not arguments.table:
            run_parts(arguments, commits)
    except KeyboardInterrupt:
        print("Interrupted. Repeat the command to resume it.")
        return 128 + signal.SIGINT

    results = Results(read_results(), read_requests(), commits)
    print(results.table(PARTS))
    return 0 if all(map(results.has_passed, PARTS)) else 1


if __name__ == "__main__":
    sys.exit(main())
