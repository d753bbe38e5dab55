package v1alpha1_test

import (
	"maps"
	"strings"
	"testing"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/crdtest"
)

const brokerHeader = `
apiVersion: felix.dev/v1alpha1
kind: FelixBroker
metadata: {name: felix, namespace: shop}
spec:
`

// TestBrokerAdmission has an accepted and a refused example of each rule.
func TestBrokerAdmission(t *testing.T) {
	testkit.Long(t)
	a := crdtest.Load(t, "felixbrokers")
	seen := checkExamples(t, a, brokerHeader, brokerExamples())
	maps.Copy(seen, checkExamples(t, a, brokerHeader, limitsExamples()))
	maps.Copy(seen, checkExamples(t, a, brokerHeader, defaultsExamples()))
	maps.Copy(seen, checkExamples(t, a, brokerHeader, networkPolicyExamples()))
	for message := range checkExamples(t, a, `
apiVersion: felix.dev/v1alpha1
kind: FelixBroker
metadata: {name: a-name-that-would-not-fit-into-a-host-name, namespace: shop}
spec:
`, []example{{name: "a long name", to: "image: felix", want: "40 characters"}}) {
		seen[message] = true
	}
	for _, name := range []string{"1st", "a.b"} {
		header := strings.Replace(brokerHeader, "name: felix", "name: "+name, 1)
		maps.Copy(seen, checkExamples(t, a, header, []example{{name: "name " + name, to: "image: felix", want: "must start with a letter"}}))
		// An existing object must stay updatable, or its finalizer could not be removed.
		if errs := a.Errors(t.Context(), a.Read(t, header+"  image: new"), a.Read(t, header+"  image: old")); len(errs) > 0 {
			t.Errorf("update of %s: %v", name, errs)
		}
	}
	checkAllRefused(t, a, seen)
}

func brokerExamples() []example {
	const (
		single  = "image: felix\nreplicas: 1\nvoters: 1\nquorum: {replicationFactor: 1}\n"
		volumes = "image: felix\nstorage: {size: 1Gi}\n"
		backup  = volumes + "backup: {destination: {url: 's3://b/p'}, "
		restore = volumes + "restore: {source: {url: 's3://b'}}"
		relay   = "image: felix\nreplicas: 0\nupstream: {brokerRef: {name: main}}\n"
		away    = "image: felix\nupstream: {address: 'felix.example:5000', caBundle: PEM, tokenSecretRef: {name: t}}\n"
		oidc    = "image: felix\nauth:\n oidc:\n - {tenant: a, issuer: 'https://a', audiences: [a], permissionsClaim: p}\n"
		disk    = "image: felix\nstorage: {size: 10Gi, storageClassName: fast}\n"
		scaled  = "image: felix\nreplicas: 6\nautoscaling: {mode: Internal, maxReplicas: 9, metrics: [{type: Connections, target: 500}]}\n"
	)
	return []example{
		{name: "the least", to: "image: felix"},
		{name: "group policy", from: volumes, to: volumes + "groupPolicy: {maxAttempts: 5, maxBackoff: 1ms}"},
		{name: "zero backoff", to: volumes + "groupPolicy: {backoff: 0s}", want: "backoff must be between"},
		{name: "long maximum backoff", to: volumes + "groupPolicy: {maxBackoff: 13h}", want: "maxBackoff must be between"},
		{name: "backoff above its maximum", to: volumes + "groupPolicy: {backoff: 2s, maxBackoff: 1s}", want: "must not be less"},
		{name: "short visibility", to: volumes + "groupPolicy: {visibility: 1ms}", want: "visibility must be between"},
		{name: "HTTP", to: relay + "http: {allowedOrigins: ['*', 'http://localhost:3000']}"},
		{name: "HTTP on the health port", to: relay + "http: {port: 8080}", want: "reserved"},
		{name: "HTTP on the client port", to: relay + "http: {port: 5000}", want: "no listener may"},
		{name: "HTTP origin with a path", to: relay + "http: {allowedOrigins: ['https://a/']}", want: "allowedOrigins"},
		{name: "a listener named http", to: relay + "listeners: [{name: http, port: 5080}]"},
		{name: "Kafka", from: "image: felix", to: "image: felix\nkafka: {}"},
		{name: "Kafka with a name for each broker", to: "image: felix\nkafka: {type: LoadBalancer, advertisedHostTemplate: '{pod}.k{ordinal}.example.com'}"},
		{name: "Kafka on a node port", to: relay + "kafka: {type: NodePort, port: 30092, advertisedHostTemplate: 192.0.2.1}"},
		{name: "Kafka outside the node port range", to: relay + "kafka: {type: NodePort, advertisedHostTemplate: k.example.com}", want: "between 30000 and 32767"},
		{name: "external Kafka without a host", to: relay + "kafka: {type: LoadBalancer}", want: "advertisedHostTemplate is required"},
		{name: "Kafka host with a port", to: relay + "kafka: {advertisedHostTemplate: 'k.example.com:9092'}", want: "advertisedHostTemplate"},
		{name: "Kafka with a name for each relay", to: relay + "kafka: {advertisedHostTemplate: '{pod}.example.com'}", want: "relays share one address"},
		{name: "internal Kafka with a load balancer class", to: relay + "kafka: {loadBalancerClass: a/b}", want: "requires type LoadBalancer"},
		{name: "Kafka on the admin port", to: relay + "kafka: {port: 5001}", want: "reserved"},
		{name: "Kafka on the client port", to: relay + "kafka: {port: 5000}", want: "no listener may"},
		{name: "Kafka on the HTTP port", to: relay + "kafka: {port: 5080}\nhttp: {}", want: "must differ from http.port"},
		{name: "Kafka and a listener with its Service name", to: relay + "kafka: {}\nlisteners: [{name: kafka-0, port: 5000}]", want: "no listener may"},
		{name: "a listener named kafka", to: relay + "listeners: [{name: kafka, port: 9092}]"},
		{name: "no image", to: "replicas: 3", want: "spec.image"},
		{name: "an empty image", to: "image: ''", want: "spec.image"},

		{name: "a single broker", to: single},
		{name: "fewer than the voters that are meant", to: "image: felix\nreplicas: 2", want: "replicas must be at least voters"},
		{name: "fewer than the voters", to: "image: felix\nreplicas: 3\nvoters: 5", want: "replicas must be at least voters"},
		{name: "none", to: "image: felix\nreplicas: 0", want: "replicas must be at least voters"},
		{name: "scaled below the voters", from: "image: felix\nreplicas: 5", to: "image: felix\nreplicas: 1"},
		{name: "scaled below five voters and copies", from: "image: felix\nreplicas: 6\nvoters: 5\nquorum: {replicationFactor: 5}", to: "image: felix\nreplicas: 1\nvoters: 5\nquorum: {replicationFactor: 5}"},
		{name: "scaled to none", from: "image: felix", to: "image: felix\nreplicas: 0", want: "set state: Hibernated"},
		{name: "voters raised above replicas", from: "image: felix", to: "image: felix\nvoters: 5", want: "replicas must be at least voters"},
		{name: "copies raised above replicas", from: "image: felix", to: "image: felix\nquorum: {replicationFactor: 5}", want: "replicas must be at least quorum.replicationFactor"},
		{name: "fewer than 0", to: "image: felix\nreplicas: -1", want: "spec.replicas"},
		{name: "more than 99", to: "image: felix\nreplicas: 100", want: "spec.replicas"},
		{name: "as many as copies", to: "image: felix\nreplicas: 5\nquorum: {replicationFactor: 5}"},
		{name: "fewer than copies", to: "image: felix\nreplicas: 3\nquorum: {replicationFactor: 5}", want: "quorum.replicationFactor"},
		{name: "an even number of copies", to: "image: felix\nquorum: {replicationFactor: 2}", want: "Unsupported value"},
		{name: "an even number of voters", to: "image: felix\nreplicas: 4\nvoters: 4", want: "Unsupported value"},
		{name: "more voters", from: single, to: "image: felix\nreplicas: 3\nvoters: 3\nquorum: {replicationFactor: 1}"},
		{name: "the voters that are meant", from: "image: felix", to: "image: felix\nvoters: 3"},
		{name: "fewer voters", from: "image: felix\nreplicas: 5\nvoters: 5", to: "image: felix\nreplicas: 5\nvoters: 3", want: "voters cannot be decreased"},
		{name: "fewer voters by leaving them out", from: "image: felix\nreplicas: 5\nvoters: 5", to: "image: felix\nreplicas: 5", want: "voters cannot be decreased"},
		{name: "the groups that are meant", from: "image: felix", to: "image: felix\nquorum: {groups: 8}"},
		{name: "more groups", from: "image: felix", to: "image: felix\nquorum: {groups: 256}"},
		{name: "fewer groups", from: "image: felix", to: "image: felix\nquorum: {groups: 4}", want: "quorum.groups cannot be decreased"},
		{name: "raised groups unset", from: "image: felix\nquorum: {groups: 16}", to: "image: felix", want: "quorum.groups cannot be decreased"},
		{name: "rebalancing off", from: "image: felix", to: "image: felix\nautoRebalance: false"},
		{name: "too many groups", to: "image: felix\nquorum: {groups: 257}", want: "groups"},

		{name: "relays", to: relay},
		{name: "relays of somewhere else", to: away},
		{name: "relays of another namespace", to: "image: felix\nupstream: {brokerRef: {name: b, namespace: other}}", want: "cannot have a namespace"},
		{name: "relays of nothing", to: "image: felix\nupstream: {}", want: "either brokerRef or address"},
		{name: "an address without its authority", to: "image: felix\nupstream: {address: 'h:5000', tokenSecretRef: {name: t}}", want: "are required with address"},
		{name: "an address without a port", to: "image: felix\nupstream: {address: h, caBundle: PEM, tokenSecretRef: {name: t}}", want: "address"},
		{name: "relays with voters", to: relay + "voters: 1", want: "voters must not be set"},
		{name: "relays with rebalancing", to: relay + "autoRebalance: true", want: "autoRebalance must not be set"},
		{name: "relays with a quorum", to: relay + "quorum: {groups: 8}", want: "quorum must not be set"},
		{name: "relays with storage", to: relay + "storage: {size: 1Gi}", want: "storage must not be set"},
		{name: "brokers that become relays", from: "image: felix", to: relay, want: "upstream cannot be added or removed"},
		{name: "relays that become brokers", from: relay, to: "image: felix", want: "upstream cannot be added or removed"},
		{name: "relays of another broker", from: relay, to: "image: felix\nupstream: {brokerRef: {name: other}}", want: "brokerRef cannot be changed"},
		{name: "relays of another address", from: away, to: "image: felix\nupstream: {address: 'other:5000', caBundle: PEM, tokenSecretRef: {name: t}}", want: "address cannot be changed"},
		{name: "relays whose authority changes", from: away, to: "image: felix\nupstream: {address: 'felix.example:5000', caBundle: NEW, tokenSecretRef: {name: t}}"},
		{name: "from a broker to an address", from: relay, to: away, want: "from brokerRef to address"},

		{name: "storage that grows", from: disk, to: "image: felix\nstorage: {size: 0.1Ti, storageClassName: fast}"},
		{name: "storage that shrinks", from: disk, to: "image: felix\nstorage: {size: 9Gi, storageClassName: fast}"},
		{name: "no storage at all", to: "image: felix\nstorage: {size: 0}", want: "storage.size must be greater than 0"},
		{name: "storage later", from: "image: felix", to: disk, want: "storage cannot be added or removed"},
		{name: "storage away", from: disk, to: "image: felix", want: "storage cannot be added or removed"},
		{name: "another class", from: disk, to: "image: felix\nstorage: {size: 10Gi, storageClassName: slow}"},
		{name: "a class later", from: "image: felix\nstorage: {size: 1Gi}", to: "image: felix\nstorage: {size: 1Gi, storageClassName: slow}"},
		{name: "another policy for claims", from: disk, to: disk + "\n" + "state: Paused"},
		{name: "an unknown policy for claims", to: "image: felix\nstorage: {size: 1Gi, whenDeleted: Keep}", want: "whenDeleted"},

		{name: "queues", to: "image: felix\ndelivery: {subscriberQueue: {capacity: 1, maxBytes: 1Mi, onFull: Block}, egress: {maxBytesPerConnection: 1Mi}}"},
		{name: "a queue of nothing", to: "image: felix\ndelivery: {subscriberQueue: {capacity: 0}}", want: "capacity"},
		{name: "a queue without bytes", to: "image: felix\ndelivery: {subscriberQueue: {maxBytes: 0}, fanoutBatch: {maxBytes: 0}}", want: "subscriberQueue.maxBytes must be greater than 0"},
		{name: "a queue beyond its connection", to: "image: felix\ndelivery: {subscriberQueue: {maxBytes: 1Gi}}", want: "at most egress.maxBytesPerConnection"},
		{name: "catching up from a log", to: disk + "delivery: {subscriberQueue: {onFull: CatchUp}}"},
		{name: "catching up from nothing", to: "image: felix\ndelivery: {subscriberQueue: {onFull: CatchUp}}", want: "CatchUp requires spec.storage"},
		{name: "a batch beyond its queue", to: "image: felix\ndelivery: {fanoutBatch: {maxBytes: 200Mi}}", want: "at most subscriberQueue.maxBytes"},
		{name: "an empty batch", to: "image: felix\ndelivery: {fanoutBatch: {maxBytes: 0}}", want: "fanoutBatch.maxBytes must be greater than 0"},
		{name: "repair is off", to: "image: felix\nrepairAfter: 0s"},
		{name: "repair after an hour", to: "image: felix\nrepairAfter: 1h"},
		{name: "repair during a restart", to: "image: felix\nrepairAfter: 10s", want: "at least 1m, or 0s"},
		{name: "a batch that waits for nothing", to: "image: felix\ndelivery: {fanoutBatch: {flushDelay: 0s}}"},
		{name: "a batch that waits long", to: "image: felix\ndelivery: {fanoutBatch: {flushDelay: 2s}}", want: "between 0s and 1s"},
		{name: "patience", to: "image: felix\ndelivery: {slowConsumerTimeout: 1m30s, pollInterval: 500ms}"},
		{name: "no patience", to: "image: felix\ndelivery: {slowConsumerTimeout: 0s}", want: "slowConsumerTimeout must be greater than 0"},
		{name: "no pause", to: "image: felix\ndelivery: {pollInterval: 0s}", want: "pollInterval must be greater than 0"},
		{name: "not a time", to: "image: felix\ndelivery: {pollInterval: soon}", want: "pollInterval"},
		{name: "an empty ring", to: "image: felix\ndelivery: {replayRingMaxBytes: 0}", want: "replayRingMaxBytes must be greater than 0"},
		{name: "too many lanes", to: "image: felix\ndelivery: {lanes: {count: 65}}", want: "count"},
		{name: "an unknown lane policy", to: "image: felix\ndelivery: {lanes: {shardPolicy: Random}}", want: "shardPolicy"},

		{name: "upstream port out of range", to: strings.Replace(away, "5000", "65536", 1), want: "between 1 and 65535"},
		{name: "CatchUp on relays", to: relay + "delivery: {subscriberQueue: {onFull: CatchUp}}"},
		{name: "load balancer class", to: "image: felix\nlisteners: [{name: a, port: 5000, type: LoadBalancer, loadBalancerClass: a.b/c}]"},
		{name: "class without load balancer", to: "image: felix\nlisteners: [{name: a, port: 5000, loadBalancerClass: a.b/c}]", want: "requires type LoadBalancer"},
		{name: "public issuer", to: "image: felix\ntls: {public: {issuerRef: {name: acme}, dnsNames: ['*.example.com']}}"},
		{name: "public issuer without names", to: "image: felix\ntls: {public: {issuerRef: {name: acme}}}", want: "dnsNames is required"},
		{name: "public certificate without source", to: "image: felix\ntls: {public: {}}", want: "either issuerRef or secretName"},
		{name: "job timeout", to: "image: felix\nstorage: {size: 1Gi}\nrestore: {source: {url: 's3://b'}, timeout: 48h}"},
		{name: "short job timeout", to: "image: felix\nstorage: {size: 1Gi}\nrestore: {source: {url: 's3://b'}, timeout: 59s}", want: "timeout must be at least 1m"},
		{name: "shared issuer", to: oidc + " - {tenant: b, issuer: 'https://a', audiences: [b], permissionsClaim: p}"},
		{name: "shared audience", to: oidc + " - {tenant: b, issuer: 'https://a', audiences: [b, a], permissionsClaim: p}", want: "different audiences"},
		{name: "issuer that grants nothing", to: oidc + " - {tenant: b, issuer: 'https://b', audiences: [b]}", want: "rules or permissionsClaim"},
		{name: "tenant limits", to: "image: felix\ntenantLimits: {default: {publishBytesPerSecond: 1.5Mi}, tenants: {a: {publishBurstBytes: 1000}}}"},
		{name: "negative tenant limit", to: "image: felix\ntenantLimits: {default: {connections: -1}}", want: "connections"},
		{name: "validity in days", to: "image: felix\ntls: {duration: 90d}", want: "write 2160h"},
		{name: "renewal in days", to: "image: felix\ntls: {renewBefore: 30d}", want: "write 720h"},
		{name: "two listeners", to: "image: felix\nlisteners: [{name: quic, port: 5000}, {name: outside, port: 5010, type: LoadBalancer, annotations: {a: b}}]"},
		{name: "two of one port", to: "image: felix\nlisteners: [{name: quic, port: 5000}, {name: outside, port: 5000}]", want: "ports must be unique"},
		{name: "two of one name", to: "image: felix\nlisteners: [{name: quic, port: 5000}, {name: quic, port: 5001}]", want: "Duplicate value"},
		{name: "a low port", to: "image: felix\nlisteners: [{name: quic, port: 443}]", want: "port"},
		{name: "no listener", to: "image: felix\nlisteners: []", want: "listeners"},

		{name: "certificates by cert-manager", to: "image: felix\ntls: {mode: CertManager, issuerRef: {name: main}}"},
		{name: "cert-manager without an issuer", to: "image: felix\ntls: {mode: CertManager}", want: "issuerRef is required with mode CertManager"},
		{name: "an issuer for nobody", to: "image: felix\ntls: {issuerRef: {name: main}}", want: "issuerRef is required with mode CertManager"},
		{name: "certificates in a Secret", to: "image: felix\ntls: {mode: Secret, secretName: mine}"},
		{name: "a Secret without a name", to: "image: felix\ntls: {mode: Secret}", want: "secretName is required with mode Secret"},
		{name: "short certificates", to: "image: felix\ntls: {duration: 1h, renewBefore: 20m}"},
		{name: "certificates that are over at once", to: "image: felix\ntls: {duration: 1m, renewBefore: 20s}", want: "tls.duration must be at least 10m"},
		{name: "certificates that are never renewed", to: "image: felix\ntls: {renewBefore: 0s}", want: "tls.renewBefore must be greater than 0"},
		{name: "certificates that are always renewed", to: "image: felix\ntls: {duration: 1h}", want: "renewBefore must be less than"},
		{name: "clients with certificates", to: "image: felix\ntls: {clientAuth: Required}"},

		{name: "autoscaling", to: scaled},
		{name: "autoscaling that is off", to: "image: felix\nautoscaling: {mode: 'Off', maxReplicas: 9}"},
		{name: "autoscaling by nothing", to: "image: felix\nautoscaling: {mode: Internal, maxReplicas: 9}", want: "autoscaling.metrics must not be empty"},
		{name: "autoscaling to nothing", to: "image: felix\nautoscaling: {mode: Internal, maxReplicas: 9, metrics: [{type: Connections, target: 0}]}", want: "target must be greater than 0"},
		{name: "a pause before the past", to: scaled[:len(scaled)-2] + ", scaleDown: {cooldown: -1s}}\n", want: "cooldown must be at least 0s"},
		{name: "a window before the past", to: scaled[:len(scaled)-2] + ", scaleUp: {stabilizationWindow: -1s}}\n", want: "stabilizationWindow must be at least 0s"},
		{name: "a least that is most", to: "image: felix\nautoscaling: {mode: 'Off', minReplicas: 5, maxReplicas: 4}", want: "at most maxReplicas"},
		{name: "a least below the voters", to: "image: felix\nautoscaling: {mode: 'Off', minReplicas: 2, maxReplicas: 4}", want: "minReplicas must be at least voters"},
		{name: "a most below the voters", to: "image: felix\nautoscaling: {mode: 'Off', maxReplicas: 2}", want: "maxReplicas must be at least voters"},
		{name: "a least of relays", to: relay + "autoscaling: {mode: 'Off', minReplicas: 1, maxReplicas: 4}"},

		{name: "mirror", to: volumes + "mirror: {sourceSecret: east, streams: [a/b/c]}\nmirrorAccess: {sourceRanges: [192.0.2.0/24]}"},
		{name: "mirror without storage", to: "image: felix\nmirror: {sourceSecret: east}", want: "mirror requires spec.storage"},
		{name: "mirror access for no source", to: volumes + "mirrorAccess: {type: NodePort}", want: "requires sourceRanges or namespaces"},
		{name: "mirror access without storage", to: "image: felix\nmirrorAccess: {namespaces: [a]}", want: "mirrorAccess requires spec.storage"},
		{name: "listener named like mirror access", to: volumes + "mirrorAccess: {namespaces: [a]}\nlisteners: [{name: mirror-access, port: 5000}]", want: "named mirror-access"},
		{name: "backups", to: backup + "schedule: '0 3 * * *', retention: {keep: 7, keepWithin: 720h}}"},
		{name: "schedule with seconds", to: backup + "schedule: '0 0 3 * * *'}", want: "five cron fields"},
		{name: "zero staleAfter", to: backup + "schedule: '@daily', staleAfter: 0s}", want: "staleAfter must be at least"},
		{name: "zero keepWithin", to: backup + "schedule: '@daily', retention: {keepWithin: 0s}}", want: "keepWithin must be at least"},
		{name: "restore", to: restore},
		{name: "restore removed", from: restore, to: volumes},
		{name: "restore added", from: volumes, to: restore, want: "restore cannot be added"},
		{name: "restore from a directory", to: volumes + "restore: {source: {url: /tmp}}", want: "source.url"},
		{name: "recovery without storage", to: "image: felix\nrecovery: {clusterID: a, survivor: felix-0}", want: "require spec.storage"},

		{name: "an update strategy", to: "image: felix\nupdateStrategy: {type: Supervised, perBrokerTimeout: 1h}"},
		{name: "a finalize delay", to: "image: felix\nupdateStrategy: {finalize: Delayed, finalizeDelay: 1h}"},
		{name: "a finalize delay of 0", to: "image: felix\nupdateStrategy: {finalizeDelay: 0s}", want: "finalizeDelay must be greater than 0"},
		{name: "an update without time", to: "image: felix\nupdateStrategy: {perBrokerTimeout: 0s}", want: "perBrokerTimeout must be greater than 0"},
		{name: "resources", to: "image: felix\nresources: {limits: {memory: 1Gi, cpu: 2}, requests: {cpu: 500m}}"},
		{name: "a limit that is no number", to: "image: felix\nresources: {limits: {cpu: 1e1.5}}", want: "resources.limits must be valid quantities"},
		{name: "a request that is no number", to: "image: felix\nresources: {requests: {cpu: 1e99999999999999999999}}", want: "resources.requests must be valid quantities"},
		{name: "a rack", to: "image: felix\nrackTopologyKey: example.com/rack"},
		{name: "not a rack", to: "image: felix\nrackTopologyKey: 'a b'", want: "rackTopologyKey"},
		{name: "a pod template", to: "image: felix\npodTemplate: {labels: {a: b}, spec: {containers: [{name: felix, env: [{name: A, value: b}]}]}}"},
		{name: "an unknown state", to: "image: felix\nstate: Asleep", want: "state"},
		{name: "hibernation", from: "image: felix", to: "image: felix\nstate: Hibernated"},
		{name: "an unknown deletion policy", to: "image: felix\ndeletionPolicy: Keep", want: "deletionPolicy"},
	}
}
