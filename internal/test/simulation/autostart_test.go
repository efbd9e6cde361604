package simulation

import (
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// addAutostart adds a block whose guests wait for their host, unless an operator restores them from a backup.
func (w *workload) addAutostart() {
	home := &block{
		kind: "home", name: "home", count: 2, maxCount: 3, pool: "pool.local", flavor: "flavor.small", power: spec.Running,
	}
	if w.storage != nil {
		home.backup = &spec.Backup{Interval: 20 * time.Minute, Keep: 2, Folder: "daily"}
	}
	w.blocks, w.autostart = append(w.blocks, home), true
}

// giveAutostart gives autostart to each instance for which a plan accepts it.
func (w *workload) giveAutostart(s *spec.Spec) {
	for i := range s.Instances {
		in := &s.Instances[i]
		isLocal := slices.ContainsFunc(s.Pools, func(p spec.Pool) bool { return p.Address == in.Pool && !p.Shared })
		in.Autostart = w.autostart && (in.OnHostLoss == "" || in.OnHostLoss == spec.LossWait) &&
			(!s.Fencing.Enabled || isLocal && in.BootVolume() == "")
	}
}

// editAutostart takes autostart out of all blocks for a few minutes.
func (s *simulation) editAutostart() string {
	if !s.workload.autostart {
		return ""
	}
	s.workload.autostart = false
	s.schedule(s.randomDuration(time.Minute, 4*time.Minute), func() { s.workload.autostart = true })
	return "no autostart"
}

// fenceHostWithAutostart keeps the host of a guest off that has autostart and a backup.
func (s *simulation) fenceHostWithAutostart() string {
	st := s.newestRecord()
	in := pickFrom(s, st.Instances.All(), func(in *state.Instance) bool {
		return in.HasAutostart() && !in.Stopped && len(st.BackupsOf(in.UUID)) > 0 && s.isIdle(in)
	})
	if in == nil || s.workload.fenced != "" {
		return ""
	}
	return s.keepOff(in.Host.Short())
}

// restoreWithAutostart asks for the restore of a guest with autostart whose host is kept off. Sometimes, the
// operator first removes that host's links and says so.
func (s *simulation) restoreWithAutostart() {
	host, st := s.workload.fenced, s.newestRecord()
	if !s.hasAutostart || host == "" || st.HostMode(hostAddress(host)) != spec.ModeFenced {
		return
	}
	defer s.askOfAny(plan.Ask{Action: plan.AskRestore}, func(in *state.Instance) bool {
		return in.Host.Short() == host && in.HasAutostart() && len(st.BackupsOf(in.UUID)) > 0
	})
	if m, c := s.pickController(); c != nil && s.random.IntN(4) == 0 {
		s.world.RemoveAutostart(host)
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		r := planner.FenceRequest{Host: hostAddress(host), By: byOperator, NoAutostart: true}
		s.log("%s was asked to fence %+v: %v", m.id, r, c.Fence(ctx, r))
	}
}

// giveKeys gives the guests of the first block a keypair that their agents deliver, once that has been edited.
func (w *workload) giveKeys(s *spec.Spec) {
	if w.keys == 0 {
		return
	}
	key := fmt.Appendf(nil, "\x00\x00\x00\x0bssh-ed25519\x00\x00\x00\x20%32d", w.keys)
	s.Keypairs = append(s.Keypairs, spec.Keypair{
		Address: "keypair.ops", Name: "ops", PublicKey: "ssh-ed25519 " + base64.StdEncoding.EncodeToString(key),
	})
	for i := range s.Instances {
		if in := &s.Instances[i]; in.Address.Block() == w.blocks[0].address(w.blocks[0].name) {
			in.Keypair, in.KeypairUser = "keypair.ops", "debian"
		}
	}
}

func (s *simulation) editKey() string {
	s.workload.keys++
	return "another key"
}
