package simulation

import (
	"crypto/sha256"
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

// withTPM returns an instance of the block with its TPM, if it has one.
func (b *block) withTPM(in spec.Instance) spec.Instance {
	if b.tpm {
		in.Properties = map[string]string{spec.PropertyTPMVersion: "2.0"}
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
	host    string
	firsts  []string // the first starts of all states that it has had
}

// checkTPM checks that the state of a running guest's TPM descends from the last one that was seen. A restore, a
// revert or the loss of a host goes back to an earlier one, which has the same first start unless the backup is not of
// this guest, or it had not run by then. The host may also be lost while the guest comes back from the trash or the
// shelf, which the record must have noted. Another attempt of a create begins anew.
func (s *simulation) checkTPM(d sim.DomainTruth) {
	was := s.content.tpms[d.UUID]
	first, _, _ := strings.Cut(d.TPM, ";")
	isKnown := slices.Contains(was.firsts, first)
	if !isKnown {
		was.firsts = append(was.firsts, first)
	}
	s.content.tpms[d.UUID] = tpmState{d.TPM, time.Now(), d.Host, was.firsts}
	if strings.HasPrefix(d.TPM, was.content) {
		return
	}
	isKept := func(f *state.Firmware) bool { return f.Host.Short() == was.host }
	canBeGotBack := func() bool {
		st := s.newestRecord()
		return slices.ContainsFunc(st.AllFirmware(d.UUID, state.FirmwareLeft), isKept) ||
			slices.ContainsFunc(st.AllFirmware(d.UUID, state.FirmwareAside), func(f *state.Firmware) bool {
				return isKept(f) && !f.At.Before(was.at)
			})
	}
	for _, p := range s.content.permits {
		if p.guest != d.UUID || p.op.Phase.Final() && p.op.Ended.Before(was.at) {
			continue
		}
		switch op := p.op; {
		case op.Action == state.Create && op.Kind == "" && len(op.Tried) > 0,
			op.Reverts && op.Kind == state.Evacuate && !op.Pool.Shared && d.Host == op.To.Short(),
			isKnown && op.Kind.Returns() && canBeGotBack(),
			isKnown && (op.Kind.FromDead() || op.Kind == state.FromBackup || op.Kind == state.Rebuilt):
			return
		case op.Kind != state.RestoreElsewhere && (op.Kind != state.FromBackup || op.SourceSnapshot() != nil):
			continue
		}
		hadRun := func(id string) bool {
			b := s.content.backups[id]
			return b != nil && b.UUID == d.UUID && b.Running
		}
		if !slices.ContainsFunc(p.op.Backup.IDs, hadRun) {
			return
		}
	}
	s.failf("I2: the TPM of %s on %s has %q, and had %q", d.Name, d.Host, d.TPM, was.content)
}

// sealText is the inverse of unseal.
func sealText(text string) (spec.Secret, error) {
	sum := sha256.Sum256([]byte(text))
	return spec.Secret{HMAC: sum[:], Sealed: []byte(text)}, nil
}
