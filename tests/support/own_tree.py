"""Makes the processes that tests start run the same code as the tests, also in a copy of the tree.

It also keeps the tests away from the data of the nodes that a user has run in this tree.
"""

import os
import subprocess
import sys
import tempfile
from contextlib import chdir, contextmanager
from pathlib import Path

import yakt

_FIND = "from importlib.util import find_spec; print(getattr(find_spec('yakt'), 'origin', ''))"


def make_children_import_this_tree():
    """pytest puts the tree on the path of its own process only. Any other process would import the installed YAKt.

    If that is this tree, the environment stays as a user has it.
    """
    package = Path(yakt.__file__).resolve()
    found = subprocess.run([sys.executable, "-P", "-c", _FIND], stdout=subprocess.PIPE, text=True, check=True).stdout
    if Path(found.strip()).resolve() != package:
        paths = (str(package.parents[1]), os.environ.get("PYTHONPATH"))
        os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, paths))


@contextmanager
def hiding_data():
    """If the working directory has `data`, change to one that has links to all its other entries.

    The files of conf/ and of `yakt example-config` name `data/node1`, relative to the working directory. A test that
    checks such a file would judge it by the directory that the README's nodes have left, or could even change it.
    """
    checkout = Path.cwd()
    if not os.path.lexists(checkout / "data"):
        yield
        return
    with tempfile.TemporaryDirectory() as directory, chdir(directory):
        os.chmod(directory, 0o755)  # Some tests run programs as another user.
        for entry in checkout.iterdir():
            if entry.name != "data":
                Path(entry.name).symlink_to(entry)
        yield
