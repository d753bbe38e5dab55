package memory

// Account charges a budget for one object whose size changes often. It rounds the size up to a step, so that most
// changes touch no shared counter. It is not safe for concurrent use. The zero value charges nothing.
type Account struct {
	budget        *Budget
	purpose       Purpose
	step          int64
	used, charged int64
}

// Account returns an empty account. It charges up to two steps more than its size. A step of 0 charges exactly.
func (b *Budget) Account(p Purpose, step int64) Account {
	return Account{budget: b, purpose: p, step: step}
}

// Add changes the size by n bytes.
func (a *Account) Add(n int64) { a.Set(a.used + n) }

// Set changes the size to n bytes. Like Budget.Charge, it never fails and may run the reclaimers.
func (a *Account) Set(n int64) {
	if a.used = n; n > a.charged || a.charged-n > 2*a.step {
		a.charge(n + a.step)
	}
}

// Used returns the size.
func (a *Account) Used() int64 { return a.used }

// Clear sets the size to zero and releases everything that the account has charged.
func (a *Account) Clear() {
	a.used = 0
	a.charge(0)
}

func (a *Account) charge(n int64) {
	change := n - a.charged
	a.charged = n
	a.budget.Charge(a.purpose, change)
}
