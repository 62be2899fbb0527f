"""`python -m yakt.shell`."""

import sys

from yakt.shell import main

if __name__ == "__main__":
    sys.exit(main())
