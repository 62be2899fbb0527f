"""Random commands, of which many succeed."""

from random import Random


def some_write(random: Random) -> str:
    topic, broker, number = random.choice("abc"), random.randint(1, 3), random.randint(1, 9)
    return random.choice(
        (
            f"TOPIC CREATE {topic} partitions={number} replication=2 by=u{number}",
            f"TOPIC CREATE {topic} partitions={number} replication=2 config.retention.ms=1",
            f"TOPIC DELETE {topic} by=u{number}",
            f"PARTITION ADD {topic} count={number} by=u{number}",
            f"CONFIG SET topic/{topic} retention.ms={number}",
            f"CONFIG DELETE topic/{topic} retention.ms",
            f"CONFIG SET client-metrics/m metrics={number}",
            f"BROKER FENCE {broker} reason=r{number}",
            f"BROKER UNREGISTER {broker}",
            *[f"BROKER REGISTER {broker} host=b port=9092 session=600000", f"BROKER HEARTBEAT {broker}"] * 2,
            f"QUOTA SET user=ann producer_byte_rate={number}",
            f"ACL ADD topic/{topic} principal=User:ann operation=READ",
            f"ACL DELETE topic/{topic} principal=User:ann",
        )
    )
