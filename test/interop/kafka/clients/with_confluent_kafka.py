"""Drives confluent-kafka. clients_test.go describes the arguments, input and output."""

import itertools
import sys

from confluent_kafka import Consumer, KafkaException, Producer


def check(error, _message=None):
    if error:
        raise KafkaException(error)


def produce(addr, topic):
    for codec, lines in itertools.groupby(map(str.split, sys.stdin), lambda fields: fields[0]):
        producer = Producer({"bootstrap.servers": addr, "enable.idempotence": True, "compression.type": codec})
        for _, key, value in lines:
            producer.produce(topic, None if value == "null" else value, key, headers={"codec": codec}, on_delivery=check)
        producer.flush()


def consume(addr, topic, count):
    consumer = Consumer(
        {"bootstrap.servers": addr, "group.id": topic, "auto.offset.reset": "earliest", "enable.auto.commit": False, "check.crcs": True}
    )
    consumer.subscribe([topic])
    for _ in range(int(count)):
        message = consumer.poll()
        check(message.error())
        value = b"null" if message.value() is None else message.value()
        print(dict(message.headers())["codec"].decode(), message.key().decode(), value.decode())
    consumer.commit(asynchronous=False)
    consumer.close()


{"produce": produce, "consume": consume}[sys.argv[3]](*sys.argv[1:3], *sys.argv[4:])
