from tests.support.init_fixtures import first_day, in_cluster  # noqa: F401
