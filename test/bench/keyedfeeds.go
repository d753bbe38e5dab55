package main

import (
	"fmt"
	"strconv"
)

// This case compares a broker's memory for event streams of one key each, with a Kafka producer and with a native one.
var _ = addCases(func(s settings, p *plan) {
	name := fmt.Sprintf("%d keyed event streams on 64 shards", s.manySubscribers)
	s.duration *= 5
	p.addGroup(name, s.peerCommand(felixName, "keyed-feeds", "--fanout", strconv.Itoa(s.manySubscribers), "--felix", s.binary))
	p.addRatioCell(name, name+": peak RSS, Kafka against native producer", "bytes",
		metricRef{command: felixName, key: "kafka.broker_peak_rss_bytes"}, metricRef{command: felixName, key: "native.broker_peak_rss_bytes"}, atMost, 2)
})
