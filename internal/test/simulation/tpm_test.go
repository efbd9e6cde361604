package simulation

import (
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// setTPMs says whether a block with local disks and backups, and one with shared disks, have a TPM.
func (w *workload) setTPMs(on bool) { w.blocks[2].tpm, w.blocks[1].tpm = on, on }

// withTPM returns an instance of the block with its TPM, if it has one. Such a guest can't be shelved.
func (b *block) withTPM(in spec.Instance) spec.Instance {
	if b.tpm {
		in.Properties = map[string]string{spec.PropertyTPMVersion: "2.0"}
		if in.State == spec.Shelved {
			in.State = spec.Stopped
		}
	}
	return in
}

// tpmChores are cold migrations of guests with TPMs, which the other chores pick too seldom.
func (s *simulation) tpmChores() []func() {
	if !s.workload.blocks[2].tpm {
		return nil
	}
	return slices.Repeat([]func(){func() {
		s.askOfAny(planner.Ask{Action: planner.AskMigrate, Cold: true}, func(in *state.Instance) bool {
			return !in.TPM().IsZero()
		})
	}}, 6)
}

// tpmState is the state of a guest's TPM when the guest was last seen running.
type tpmState struct {
	content string
	at      time.Time
}

// checkTPM checks that the state of a running guest's TPM descends from the last one that was seen. A restore on
// another host goes back to an earlier one, which has the same first start unless the guest had not run by then. So does
// a revert from a dead host, and another attempt of a create begins anew.
func (s *simulation) checkTPM(d sim.DomainTruth) {
	was := s.content.tpms[d.UUID]
	s.content.tpms[d.UUID] = tpmState{d.TPM, time.Now()}
	if strings.HasPrefix(d.TPM, was.content) {
		return
	}
	first, _, _ := strings.Cut(was.content, ";")
	for _, p := range s.content.permits {
		if p.guest != d.UUID || p.op.Phase.Final() && p.op.Ended.Before(was.at) {
			continue
		}
		switch op := p.op; {
		case op.Action == state.Create && op.Kind == "" && len(op.Tried) > 0 && !p.closed,
			op.Reverts && op.Kind == state.Evacuate && !op.Pool.Shared && d.Host == op.To.Short():
			return
		case op.Kind != state.RestoreElsewhere:
			continue
		}
		hadRun := func(id string) bool {
			b := s.content.backups[id]
			return b != nil && b.UUID == d.UUID && b.Running
		}
		if strings.HasPrefix(d.TPM, first) || !slices.ContainsFunc(p.op.Backup.IDs, hadRun) {
			return
		}
	}
	s.failf("I2: the TPM of %s on %s has %q, and had %q", d.Name, d.Host, d.TPM, was.content)
}
