"""The package's docstring is a complete map."""

import pkgutil
import re

from yakt import controller


def test_the_docstring_names_each_module_once():
    modules = [module.name for module in pkgutil.iter_modules(controller.__path__)]
    assert sorted(re.findall(r"`(\w+)`", controller.__doc__)) == sorted(modules)
