package v1alpha1_test

func networkPolicyExamples() []example {
	const from = "image: felix\nnetworkPolicy:\n  from: "
	return []example{
		{name: "sources added", from: "image: felix", to: from + "{client: [{podSelector: {}, namespaceSelector: {}}], admin: [{ipBlock: {cidr: 10.0.0.0/8}}], metrics: []}"},
		{name: "empty client source", to: from + "{client: [{}]}", want: "either ipBlock or selectors"},
		{name: "empty admin source", to: from + "{admin: [{}]}", want: "either ipBlock or selectors"},
		{name: "empty HTTP source", to: from + "{http: [{}]}", want: "either ipBlock or selectors"},
		{name: "empty Kafka source", to: from + "{kafka: [{}]}", want: "either ipBlock or selectors"},
		{name: "range with a selector", to: from + "{metrics: [{podSelector: {}, ipBlock: {cidr: 10.0.0.0/8}}]}", want: "either ipBlock or selectors"},
	}
}
