package sbr

// DownAll is a strategy that stops the nodes on every side of a partition. Something
// outside the cluster, such as Kubernetes, must then restart them. DownAll is safe under
// any network failure, but every partition causes an outage. It suits clusters that
// restart quickly and rarely lose connections.
type DownAll struct{}

// Name implements [Strategy].
func (DownAll) Name() string { return "down-all" }

// Validate implements [Strategy].
func (DownAll) Validate() error { return nil }

// Parameters implements [Strategy]; there are none.
func (DownAll) Parameters() map[string]string { return map[string]string{} }

func (DownAll) countingRule() (role string, order func(a, b Member) int) { return "", compareAddress }

func (DownAll) propose(*preparedView) proposal {
	return proposal{action: DownEverybody, rule: RuleDownAll, explanation: "a member is unreachable: all members are downed"}
}

func (s DownAll) voterPreference(c *count) preference {
	p := s.propose(c.view)
	return preference{stop: true, rule: p.rule, explanation: p.explanation}
}
