"""Prints the values of the three partitions of "orders" until it is killed. Its arguments are ADDRS CA_FILE TOKEN."""

import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

addrs, ca_file, token = sys.argv[1:]
consumer = Consumer(
    {
        "bootstrap.servers": addrs,
        "broker.address.family": "v4",
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": ca_file,
        "sasl.mechanism": "PLAIN",
        "sasl.username": "dev",
        "sasl.password": token,
        "group.id": "tail",
        "enable.auto.commit": False,
    }
)
consumer.assign([TopicPartition("orders", partition, OFFSET_BEGINNING) for partition in range(3)])
while True:
    message = consumer.poll()
    if message.error():
        print(message.error(), file=sys.stderr)
    else:
        print(message.value().decode(), flush=True)
