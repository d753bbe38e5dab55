// Package downstream serves revocation lists to the relays below a broker or relay, and tracks which list each one has.
//
// A list's revision is a hash, so revisions have no order. Every list therefore carries the revision of the broker's
// list that it includes, its source, unchanged down a chain of relays. A relay confirms a change by reporting a source
// that the broker has had since that change.
package downstream
