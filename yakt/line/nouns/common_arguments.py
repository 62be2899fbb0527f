"""Arguments that commands of several modules have."""

from yakt.line.arguments import INT32_MAX, EntityName, Integer, PartitionName, Text
from yakt.line.registry import Argument, Option

ID = Integer(0, INT32_MAX, form="id")
NAME = Text(1024, low=1, form="name")  # the controller decides which names are valid
BROKER_ID = Argument(name="id", type=ID, text="the id of the broker")
TOPIC_NAME = Argument(name="name", type=NAME, text="the name of the topic")
BROKER = Option(key="broker", type=ID, text="the id of the broker", required=True)
BROKER_EPOCH = Option(
    key="epoch", type=Integer(-1), text="the broker epoch that the broker received when it registered", required=True
)
PARTITION = Argument(
    name="partition",
    type=PartitionName(),
    text="the topic and partition number, such as orders:0",
    fields=("topic", "partition"),
)
ENTITY = Argument(
    name="entity",
    type=EntityName(),
    text="topic/NAME, broker/ID, broker/ (the default of all brokers), group/NAME or client-metrics/NAME",
)
