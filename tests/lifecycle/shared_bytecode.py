"""Every venv on a host imports this module at its start, so that all hosts together compile each source only once."""

import _imp
import marshal
import os
from importlib.machinery import SourceFileLoader

_compile = SourceFileLoader.source_to_code


def _compile_once(loader, source, path, *arguments, **options):
    cached = f"/srv/bytecode/{_imp.source_hash(0, source).hex()}"
    if os.path.exists(cached):
        with open(cached, "rb") as file:
            code = marshal.loads(file.read())
        _imp._fix_co_filename(code, os.fspath(path))
        return code

    code = _compile(loader, source, path, *arguments, **options)
    if os.access("/srv/bytecode", os.W_OK):  # The node's unit forbids that.
        unfinished = f"{cached}.{os.urandom(8).hex()}"
        with open(unfinished, "wb") as file:
            marshal.dump(code, file)
        os.chmod(unfinished, 0o644)
        os.replace(unfinished, cached)
    return code


SourceFileLoader.source_to_code = _compile_once
