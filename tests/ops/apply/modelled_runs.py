"""What the tests of runs on modelled hosts share."""

ROLL = ["restart 11", "restart 12", "restart 13"]


def done(world, directory, **options):
    assert world.apply(directory, **options) == ""
    world.assert_matches(directory)
    return world.actions


def unit(world, server_id):
    return world.unit(world.at(server_id))
