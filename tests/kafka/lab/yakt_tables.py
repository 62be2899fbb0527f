"""Prints what YAKt's tables say, as JSON: `python yakt_tables.py SOURCES`, where SOURCES contains the package `yakt`.

`compare_release` runs this file in a process of its own, so that the tables can be those of another commit. Standard
input has the config values to judge, by kind of resource and by key.
"""

import json
import sys


def _configs(values):
    from yakt.errors import RefusedError
    from yakt.metadata import broker_keys, config_keys

    def accepts(kind, name, value):
        try:
            config_keys.check_configs(kind, {}, {name: value})
        except RefusedError:
            return False
        return True

    configs = {
        kind: {
            name: {
                "is_list": key.is_list,
                "default": key.default,
                "is_internal": not key.is_shown,
                "verdicts": {value: accepts(kind, name, value) for value in values[kind].get(name, ())},
            }
            for name, key in keys.items()
        }
        for kind, keys in config_keys.KNOWN_KEYS.items()
    }
    # Release 0.3.0 has only the names of broker configs, and keeps the synonyms elsewhere.
    dynamic = getattr(broker_keys, "DYNAMIC_KEYS", None)
    if dynamic is None:
        from yakt.image.effective_configs import BROKER_SYNONYMS

        return {"configs": configs, "harmless": sorted(broker_keys.HARMLESS_KEYS), "synonyms": BROKER_SYNONYMS}
    from yakt.metadata.broker_configs import why_ignored, why_unusable

    configs["broker"] = {
        name: {
            "is_list": key.list_default is not None,
            "default": key.list_default,
            "is_per_broker": why_ignored(name, is_for_all=True) is not None,
            "verdicts": {value: why_unusable(name, value) is None for value in values["broker"].get(name, ())},
        }
        for name, key in dynamic.items()
    }
    return {
        "configs": configs,
        "harmless": sorted(broker_keys.HARMLESS_KEYS),
        "static": sorted(broker_keys.STATIC_KEYS),
        "synonyms": broker_keys.BROKER_SYNONYMS,
    }


def _tables(values):
    from yakt.kafka.apis import APIS
    from yakt.kafka.error_codes import ErrorCode
    from yakt.metadata import codec, features

    return {
        "features": features.SUPPORTED,
        "dependencies": ["{} {} needs {} {}".format(*one, *other) for one, other in features.DEPENDENCIES.items()],
        "record_changes": features.RECORD_CHANGES,
        "releases": features.RELEASES,
        "records": {one.key: (one.declared.cls.__name__, 0, one.version_max) for one in codec.TYPES},
        "apis": {key: (api.name, api.min_version, api.max_version) for key, api in APIS.items()},
        "errors": {code.value: code.name for code in ErrorCode},
        **_configs(values),
    }


if __name__ == "__main__":
    sys.path[0] = sys.argv[1]
    json.dump(_tables(json.load(sys.stdin)), sys.stdout)
