// Package logvalue attaches values to a logger, as a context carries values. It passes a broker's observers to public
// packages without an exported setting for each.
package logvalue
