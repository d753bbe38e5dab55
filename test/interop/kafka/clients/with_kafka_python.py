"""Drives kafka-python. clients_test.go describes the arguments, input and output."""

import itertools
import sys

from kafka import KafkaConsumer, KafkaProducer


def produce(addr, topic):
    for codec, lines in itertools.groupby(map(str.split, sys.stdin), lambda fields: fields[0]):
        producer = KafkaProducer(bootstrap_servers=addr, enable_idempotence=True, compression_type=None if codec == "none" else codec)
        results = [
            producer.send(topic, None if value == "null" else value.encode(), key.encode(), [("codec", codec.encode())])
            for _, key, value in lines
        ]
        for result in results:
            result.get()
        producer.close()


def consume(addr, topic, count):
    consumer = KafkaConsumer(topic, bootstrap_servers=addr, group_id=topic, auto_offset_reset="earliest", enable_auto_commit=False)
    for message in itertools.islice(consumer, int(count)):
        value = b"null" if message.value is None else message.value
        print(dict(message.headers)["codec"].decode(), message.key.decode(), value.decode())
    consumer.commit()
    consumer.close()


{"produce": produce, "consume": consume}[sys.argv[3]](*sys.argv[1:3], *sys.argv[4:])
