package yeartest

import "time"

// model has the expected results, without stores, processes and failures.
type model struct {
	accounts  map[string]*expected
	names     []string // of accounts, in the order in which they were opened
	commands  []*command
	transfers []*begun
}

type expected struct {
	sum int
	// opened is the time on the node's clock.
	opened time.Time
}

// command is a deposit with its first reply.
type command struct {
	id, account   string
	amount, reply int
	// at is the true time.
	at time.Time
}

// begun is a transfer with its start time, on the node's clock.
type begun struct {
	id string
	transfer
	at time.Time
}

func newModel() *model { return &model{accounts: map[string]*expected{}} }

// post returns the new sum of an account.
func (m *model) post(account string, amount int, now time.Time) int {
	a := m.accounts[account]
	if a == nil {
		a = &expected{opened: now}
		m.accounts[account] = a
		m.names = append(m.names, account)
	}
	a.sum += amount
	return a.sum
}

// months returns the smallest and the largest number of months for which the account may have got interest.
// It must have it for what was due at sure, and must not have it for what is due after latest.
func (e *expected) months(sure, latest time.Time) (least, most int) {
	return int(max(0, sure.Add(-settleTime).Sub(e.opened)) / month), int(latest.Sub(e.opened) / month)
}
