package takeover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// Request describes a takeover.
type Request struct {
	Spec *spec.Spec // lists the hosts to take over
	// Gone lists the hosts that the operator declares permanently off, or free of this fleet's guests. The declaration
	// counts only for a host that doesn't answer.
	Gone []spec.Address
	// Use names files that their volumes get instead of other ones, by name, path or HOST:PATH.
	Use []string
	By  string // the user, for the history
}

// Run performs a takeover. The caller must be the leader, and must keep approvals out until Run returns. If some hosts
// or domains can't be taken over, Run records the others and returns an error.
func Run(ctx context.Context, env Env, req Request) error {
	desired, gone := withRecordedHosts(env.Record.State(), req.Spec, req.Gone)
	if err := env.abandonIfOldCopy(ctx, desired, req.By); err != nil {
		return err
	}
	if len(stuckMigrations(env.Record.State())) > 0 {
		unlock, err := env.lockFrozen(ctx)
		if err != nil {
			return err
		}
		defer unlock()
	}
	if len(desired.Hosts) == 0 {
		return &state.Refusal{Code: state.Invalid, Message: "there is no host in the spec to take over"}
	}
	t := newTakeover(env, desired)
	t.use = req.Use
	if err := t.commitStart(ctx, req.By); err != nil {
		return fmt.Errorf("begin the takeover: %w", err)
	}
	t.takeHosts(ctx, gone)
	t.endAbandonedCopies(ctx)
	t.skipUnchanged()
	t.skipBusy(ctx)
	if err := t.commitFindings(ctx, req.By); err != nil {
		return err
	}
	t.writeStamps(ctx)
	if err := t.commitNotes(ctx, req.By); err != nil {
		return err
	}
	if err := errors.Join(t.errs...); err != nil {
		return fmt.Errorf("%d instances taken over, but not all hosts: %w", len(t.found), err)
	}
	env.Log.Info("taken over", "instances", len(t.found), "hosts", len(t.spec.Hosts), "by", req.By)
	return t.unusedError()
}

// takeover is the state of one Run.
type takeover struct {
	Env
	st    state.State
	spec  *spec.Spec
	fleet string
	epoch uint64                    // the epoch in which hosts are claimed
	found map[string]*foundInstance // by UUID
	errs  []error

	recorded   map[string]*state.Instance // recorded instances, by UUID
	addresses  map[string]spec.Address    // see recordedAddresses
	seenUUIDs  map[string]bool            // UUIDs of all domains that were seen
	unread     []string                   // names of hosts that could not be read
	incomplete map[spec.Address]bool      // hosts with a skipped domain of the fleet, which stay unread
	survey     state.Survey               // the state of the hosts, to be committed at the end

	replicated map[spec.Address]bool // see replicatedInstances

	leftovers      []leftover
	atRecordedHost map[string]bool // UUIDs of the recorded instances whose host has their domain

	stuck map[spec.Address]*state.Operation // migrations that froze their instance, by instance address

	former    map[string]bool        // clusters that claimed this fleet's hosts before
	domains   map[string]*seenDomain // the fleet's domains, by UUID
	fileUsers map[string]string      // name of the domain that uses each file, by path
	pools     map[string]*foundPool  // by state.PoolKey
	volumes   volumeIndex            // made once all hosts are read
	spared    []state.HostedDisk     // see spare
	notes     []string               // history notes about skipped files

	use    []string                     // see Request.Use
	chosen map[spec.Address]*foundLabel // the labels of those files, by volume
	unused []string                     // why some of them can't be used

	firmware []state.Command // see takeFirmware
}

func newTakeover(env Env, desired *spec.Spec) *takeover {
	st := env.Record.State()
	t := &takeover{
		Env: env, st: st, spec: desired, fleet: cmp.Or(desired.Fleet, st.Fleet), epoch: env.Record.Term(),
		stuck:          stuckMigrations(st),
		replicated:     replicatedInstances(desired),
		found:          map[string]*foundInstance{},
		recorded:       map[string]*state.Instance{},
		addresses:      recordedAddresses(st),
		seenUUIDs:      map[string]bool{},
		incomplete:     map[spec.Address]bool{},
		atRecordedHost: map[string]bool{},
		former:         map[string]bool{},
		domains:        map[string]*seenDomain{},
		fileUsers:      map[string]string{},
		chosen:         map[spec.Address]*foundLabel{},
		pools:          map[string]*foundPool{},
	}
	for _, inst := range st.Instances.All() {
		t.recorded[inst.UUID] = inst
	}
	return t
}

// commitStart marks all hosts as unread and commits the epoch. The record must know both before any host is changed.
func (t *takeover) commitStart(ctx context.Context, by string) error {
	survey := state.Survey{By: by}
	for i := range t.spec.Hosts {
		survey.Unread = append(survey.Unread, t.spec.Hosts[i].Address)
	}
	if err := commit.One(ctx, t.Record, state.Command{Survey: &survey}); err != nil {
		return err
	}
	if t.Record.State().Epoch >= t.epoch {
		return nil
	}
	return commit.One(ctx, t.Record, state.Command{TakeUp: &state.BeginEpoch{Epoch: t.epoch}})
}

// commitFindings commits the hosts' inventories, and the instances and labelled files that were found.
func (t *takeover) commitFindings(ctx context.Context, by string) error {
	seen, err := t.Hosts.Observe(ctx, t.spec)
	if err != nil {
		return err
	}
	commands := append(t.revokeStuckCommands(), t.liftStopsOfRunning(seen, by)...)
	for i := range t.spec.Hosts {
		s := &t.spec.Hosts[i]
		h := seen.Hosts[s.Address]
		recorded, _ := t.st.Hosts.Get(string(s.Address))
		if h != nil && h.Reachable && observe.HostChanged(recorded, s.Name, h) {
			commands = append(commands, state.Command{SetInventory: &state.SetInventory{
				Host: s.Address, Name: s.Name, Inventory: h.Inventory, Claimed: h.Claimed,
			}})
		}
	}
	t.skipSuccessors()
	t.skipDuplicates()
	t.renameAttachedVolumes()
	t.renameNetworks()
	t.freezeOnReplicas()
	images := t.selectLabelled(seen)
	for _, uuid := range t.sortedUUIDs() {
		inst := t.found[uuid].inst
		if f := t.found[uuid]; f.movedFrom != "" && slices.Contains(t.unread, f.movedFrom) {
			inst.Phase = state.Frozen // The running domain may be an old copy that was started by hand.
			inst.Why = fmt.Sprintf("it runs on %s, but was on %s last, which could not be looked at",
				t.Hosts.Name(t.st, inst.Host), f.movedFrom)
		} else if !f.running && len(t.unread) > 0 {
			inst.Phase = state.Frozen
			inst.Why = fmt.Sprintf("it doesn't run on %s, but may run on %s, which could not be looked at",
				t.Hosts.Name(t.st, inst.Host), strings.Join(t.unread, ", "))
		}
		inst.Generation++
		commands = append(commands, t.keepLayerCommands(inst)...)
		commands = append(commands, state.Command{Restore: &state.RecordFound{Instances: []state.Instance{*inst}, By: by}})
	}
	commands = append(commands, t.thawCommands()...)
	images.By = by
	if images.Found()+len(images.Leftovers)+len(images.Spared)+len(images.Unsealed)+len(images.Bases) > 0 {
		commands = append(commands, state.Command{Restore: &images})
	}
	commands = append(commands, t.firmware...)
	t.survey.By, t.survey.Whole = by, len(t.unread) == 0 && len(t.errs) == 0
	t.survey.Read = slices.DeleteFunc(t.survey.Read, func(a spec.Address) bool { return t.incomplete[a] })
	commands = append(commands, state.Command{Survey: &t.survey})
	if err := commit.All(ctx, t.Record, commands); err != nil {
		return fmt.Errorf("record what was found: %w", err)
	}
	return nil
}

// thawCommands unfreezes the instances that are on no host, if all hosts were read. They are then simply missing, which
// a plan can repair.
func (t *takeover) thawCommands() []state.Command {
	var commands []state.Command
	for _, inst := range t.st.Instances.All() {
		if inst.Phase == state.Frozen && t.found[inst.UUID] == nil && len(t.unread) == 0 && t.isFree(inst.Address) {
			commands = append(commands, state.Command{Freeze: &state.Freeze{Instance: inst.Address, Thaw: true}})
		}
	}
	return commands
}

// writeStamps stamps the found domains as ours. A failure is reported but not fatal: the instance is recorded, so the
// next takeover or redefinition writes its stamp.
func (t *takeover) writeStamps(ctx context.Context) {
	for _, uuid := range t.sortedUUIDs() {
		f := t.found[uuid]
		if f.inst.Phase == state.Frozen || f.host == nil {
			continue
		}
		stamp, err := operation.Stamp(state.State{ClusterID: t.st.ClusterID, Fleet: t.fleet}, f.inst, "takeover")
		if err == nil {
			err = f.host.SetStamp(ctx, uuid, stamp)
		}
		if err != nil {
			t.errs = append(t.errs, fmt.Errorf("stamp of %s: %w", f.inst.Address, err))
		}
	}
}
