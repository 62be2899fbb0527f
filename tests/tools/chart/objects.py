"""Values that turn on the chart's features, and the objects that the chart renders."""

from typing import Any

import yaml

SECURE = {"tls": {"secretName": "tls"}, "logins": {"secretName": "admin"}}


EVERYTHING = {
    "backup": {"schedule": "0 3 * * *", "claimName": "backups"},
    "monitoring": {"serviceMonitor": True, "alerts": True},
}


def objects_of(rendered: str) -> list[Any]:
    return [one for one in yaml.safe_load_all(rendered) if one]


def pods_of(rendered: str) -> list[Any]:
    specs = [one["spec"] for one in objects_of(rendered) if one["kind"] in ("StatefulSet", "CronJob")]
    return [spec.get("jobTemplate", {"spec": spec})["spec"]["template"] for spec in specs]
