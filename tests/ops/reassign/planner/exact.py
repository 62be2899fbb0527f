"""An exact solver for small cases, which shares nothing with the planner. It follows the definitions literally.

For each partition it lists all sets of brokers that are permitted. It then goes through the partitions and keeps, for
every vector of broker loads that can be reached, the lowest cost of reaching it.
"""

from collections import Counter
from itertools import combinations


def squares(items):
    return sum(count**2 for count in Counter(items).values())


def best(choices, *, evenness_first):
    """`choices` has for each partition its permitted (brokers, cost). Returns the best (sum of squares, cost)."""
    reached = {(): 0}
    for options in choices:
        following = {}
        for taken, cost in reached.items():
            for brokers, more in options:
                key = tuple(sorted((*taken, *brokers)))
                following[key] = min(following.get(key, cost + more), cost + more)
        reached = following
    results = [(squares(taken), cost) for taken, cost in reached.items()]
    return min(results) if evenness_first else min(results, key=lambda result: result[::-1])


def permitted_sets(old, brokers, goals):
    """The sets that a partition may end with. There is none if too few brokers are allowed."""
    rack = {one.id: None if goals.ignore_racks else one.rack for one in brokers}
    allowed = [
        one.id
        for one in brokers
        if one.id not in goals.drain and (one.id in old or not (one.is_fenced or one.id in goals.avoid))
    ]
    size = goals.replication or len(old)
    dead = {one.id for one in brokers if one.is_fenced}
    sets = list(map(frozenset, combinations(allowed, size)))
    if size < len(old) and not dead.issuperset(old):  # A dead replica that stays would block this move.
        sets = [one for one in sets if len(one & dead) == min(len(other & dead) for other in sets)]
    spread = {one: squares(rack[broker] for broker in one) for one in sets}
    valid = [one for one in spread if spread[one] == min(spread.values())]
    if valid and not dead.issuperset(old):  # Where a replica has to go anyway, a dead one goes first.
        _, kept = min((len(one - set(old)), len(one & dead)) for one in valid)
        valid = [one for one in valid if len(one & dead) <= kept]
    must_change = size != len(old) or goals.drain & set(old) or (goals.racks and frozenset(old) not in valid)
    return valid if must_change or goals.balance else [frozenset(old)]


def permitted_leaders(old, new, goals, dead):
    """A dead broker may remain the preferred leader, but becomes one only if there is no other choice."""
    able = [one for one in new if one not in dead or one == old[0]] or list(new)
    candidates = [one for one in able if one not in goals.demote] or able
    return [old[0]] if old[0] in candidates and not (goals.leaders or goals.balance) else candidates
