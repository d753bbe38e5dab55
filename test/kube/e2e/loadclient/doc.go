// Command loadclient publishes and subscribes from a pod during the end-to-end tests. Its only credentials are a
// projected ServiceAccount token and a CA bundle. It tracks every record with package ledger, and the test controls it
// over HTTP through the API server:
//
//	GET  /report    return the current results
//	POST /stop      stop publishing, drain the subscriptions, reread the stream and mark the report done
//
// With --once N, each publisher stops after N records. The command then prints the report and exits, with status 1 if
// the client failed.
//
// With --crowd it only subscribes, and checks each of its subscriptions independently until it is stopped.
//
// With --kafka it produces the --once records with franz-go, then consumes them in a group and commits.
//
// With --sites it reads by subscription, SSE, native group and Kafka group. POST /move moves it to the next cluster.
//
// It publishes at a fixed rate, so that pauses can be attributed to the cluster.
package main
