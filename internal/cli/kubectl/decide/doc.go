// Package decide contains the decision logic of `kubectl felix`. Its pure functions map observed state to a planned
// action or a [Refusal]. Package kubectl applies the actions.
//
// # Invariants
//
//   - An irreversible action requires a confirmation phrase that names the data to be lost.
//   - No command makes a change that the operator would revert, or duplicates the operator's work.
//   - A cluster is recreated only when it is known to have lost quorum.
package decide
