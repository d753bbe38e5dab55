// Package offsetgap defines the offsets at which a shard can continue after a restore or another loss of records.
// The log stores such gaps, and subscribers recognize them.
package offsetgap
