package main

// This case measures the JavaScript client over a link with a round trip of 100 ms.
var _ = addCases(func(s settings, p *plan) {
	const name = "JavaScript publish"
	p.addGroup(name, command{name: felixName, tool: node, args: []string{"--experimental-websocket", "test/interop/browser/publish.bench.js", s.binary, s.dir}})
	for _, c := range []struct{ label, key string }{
		{"one key, including connecting", "cold"},
		{"one key", "keyed"},
		{"no key", "keyless"},
	} {
		p.addThresholdCell(name, "500 JavaScript publishes at a 100 ms round trip: "+c.label, "round trips", metricRef{command: felixName, key: c.key}, atMost, 10)
	}
})
