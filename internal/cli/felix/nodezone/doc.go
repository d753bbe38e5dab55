// Package nodezone finds the zone of a broker or relay whose Kubernetes pod has no zone label.
//
// The operator writes a table of nodes and zones next to the configuration file. The pod's ServiceAccount token names
// its node. The lookup therefore needs no permission and works while the API server is down.
package nodezone
