"""Runs idempotent producers of librdkafka. faults_test.go describes the arguments and input."""

import sys

from confluent_kafka import KafkaException, Producer


def check(error, _message):
    if error:
        raise KafkaException(error)


def produce(addrs, ca_file, token):
    config = {
        "bootstrap.servers": addrs,
        "broker.address.family": "v4",
        "enable.idempotence": True,
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": ca_file,
        "sasl.mechanism": "PLAIN",
        "sasl.username": "dev",
        "sasl.password": token,
    }
    producers = {}
    for name, timeout_millis, partition, value in map(str.split, sys.stdin):
        if name not in producers:
            producers[name] = Producer(config | {"request.timeout.ms": timeout_millis})
        producers[name].produce("orders", value, name, int(partition), on_delivery=check)
        producers[name].poll(0)
    for producer in producers.values():
        producer.flush()


produce(*sys.argv[1:])
