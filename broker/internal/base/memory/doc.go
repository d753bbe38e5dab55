// Package memory accounts for a broker's memory in one budget.
//
// Memory is charged by Purpose. Work that cannot be refused, such as recovery or applying a Raft entry, calls Charge.
// New work calls Reserve, or Admit if its memory is charged later. Both may return an *Error. When the total exceeds the
// budget, the registered reclaimers free memory such as tail rings.
//
// Clients that stop reading cannot be refused in advance. When their data uses too much memory, the budget is under
// pressure: writers retain less, and a periodic sweep ends the Holders that have stalled the longest.
//
// Stored data may use only a part of the budget, so a full broker can still serve clients, delete data and restart.
//
// Every method may be called on a nil *Budget, which is unlimited and counts nothing.
package memory
