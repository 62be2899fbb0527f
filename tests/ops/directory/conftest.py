from tests.ops.apply.mocks import goal, hosts, nodes  # noqa: F401
from tests.support.init_fixtures import first_day, in_cluster  # noqa: F401
