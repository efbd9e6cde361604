package state

import "testing"

func TestAPoolManagerPassesOnOnlyWithEvidence(t *testing.T) {
	m := machineWithTeams(t)
	change := func(c ChangePool) Command {
		c.Path, c.Epoch = "/dev/san", m.st.Term
		return Command{ChangePool: &c}
	}
	m.must(change(ChangePool{Next: &PoolManager{Host: "host.a"}}))
	m.st = restoredFrom(t, m.st)
	m.mustRefuse(WrongPhase, change(ChangePool{Turn: 1, Next: &PoolManager{Host: "host.b"}}))
	m.must(change(ChangePool{Turn: 1, Next: &PoolManager{Host: "host.b"}, Evidence: "a is fenced"}))
	m.mustRefuse(Stale, change(ChangePool{Turn: 1, Answered: true})) // This answer isn't to b's change.
	m.must(change(ChangePool{Turn: 2, Answered: true}))
	m.must(change(ChangePool{Turn: 2, Next: &PoolManager{Host: "host.a"}}))
}
