package snapshot

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/volume"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// TakeOnRequest plans the snapshot that a one-off command requests.
func TakeOnRequest(given *input.Given, out *draft.Draft, inst *fleet.Instance, ask *plan.Ask) {
	name, tenant := ask.Name, inst.Address().Tenant()
	if name != "" && len(given.SnapshotSources(name)) > 1 {
		return // RefuseSharedNames reports this.
	}
	address, ok := chooseAddress(given, out, tenant, name, inst.Want.Name)
	if !ok {
		return
	}
	if inst.Domain == nil {
		guard.ReportWrongPower(out, inst, "be copied", "there")
		return
	}
	s := askedSnapshot(address, ask)
	if ask.Disk == "" || ask.Download || chooseDisks(out, inst.Have, s, ask.Disk) {
		planSnapshot(given, out, inst.Address(), inst.Have, s, draft.AskReason(ask))
	}
}

// chooseDisks limits a snapshot to the disks whose names are separated by commas, or adds an error.
func chooseDisks(out *draft.Draft, in *state.Instance, s *state.DiskSnapshot, names string) bool {
	var all []string
	for _, d := range in.BackedUpDisks() {
		all = append(all, d.Name)
	}
	chosen := strings.Split(names, ",")
	for _, name := range chosen {
		if !slices.Contains(all, name) {
			out.Fail(plan.Message{Code: plan.CodeVolume, Address: in.Address, Blocks: true,
				Summary: fmt.Sprintf("%s has no disk %.64q", in.Address, name),
				Detail:  []string{"Choose from " + phrase.List(all, 32) + "."}})
			return false
		}
	}
	s.AllDisks = true
	if only := slices.DeleteFunc(all, func(name string) bool { return !slices.Contains(chosen, name) }); len(only) < len(all) {
		s.Only = strings.Join(only, ",")
	}
	return true
}

// TakeVolumeOnRequest is TakeOnRequest for a volume.
func TakeVolumeOnRequest(given *input.Given, volumes *volume.Ledger, out *draft.Draft, ask *plan.Ask) error {
	if ask.AllDisks || ask.Disk != "" && !ask.Download {
		return errors.New("-all-disks and -disk go with an instance")
	}
	address, ok := chooseAddress(given, out, ask.Instance.Tenant(), ask.Name, ask.Instance.Label())
	if !ok {
		return nil
	}
	c := &volumeCopier{given: given, volumes: volumes, out: out}
	return c.take(askedSnapshot(address, ask), draft.AskReason(ask))
}

// askedSnapshot describes the snapshot that a one-off command requests.
func askedSnapshot(address spec.Address, ask *plan.Ask) *state.DiskSnapshot {
	s := &state.DiskSnapshot{Address: address, Asked: true, AllDisks: ask.AllDisks}
	if ask.Instance.Kind() == "volume" {
		s.Volume = ask.Instance
	}
	if ask.Download {
		s.Temporary, s.Download, s.AllDisks = true, ask.Disk, s.Volume == ""
	}
	return s
}

// chooseAddress returns the address of a requested snapshot, or adds an error. Without a name it numbers the stem.
func chooseAddress(given *input.Given, out *draft.Draft, tenant, name, stem string) (spec.Address, bool) {
	for n := 1; name == ""; n++ {
		free := spec.NewAddress("snapshot", stem+"-"+strconv.Itoa(n)).In(tenant)
		if _, taken := given.State.Snapshots.Get(string(free)); !taken && given.Index.Images[free] == nil &&
			out.SnapshotJob(free) == nil {
			name = free.Label()
		}
	}
	address := spec.NewAddress("snapshot", name).In(tenant)
	if _, taken := given.State.Snapshots.Get(string(address)); taken || given.Index.Images[address] != nil ||
		out.SnapshotJob(address) != nil {
		out.Fail(plan.Message{
			Code: plan.CodeNameTaken, Address: address, Blocks: true,
			Summary: fmt.Sprintf("there is a %s already", address),
			Detail:  []string{"Give this one another -name; without any it gets one of its own."},
		})
		return "", false
	}
	return address, true
}

// RefuseSharedNames refuses to give the snapshots of several instances the same name.
func RefuseSharedNames(given *input.Given, out *draft.Draft) {
	reported := map[string]bool{"": true}
	for i := range given.Options.Asks {
		ask := &given.Options.Asks[i]
		if all := given.SnapshotSources(ask.Name); ask.Action == plan.AskSnapshot && !reported[ask.Name] &&
			len(all) > 1 {
			reported[ask.Name] = true
			out.Fail(plan.Message{Code: plan.CodeNameTaken, Address: ask.Instance, Blocks: true,
				Summary: fmt.Sprintf("%s can be of one instance only, not of %d",
					spec.NewAddress("snapshot", ask.Name), len(all)),
				Detail: []string{
					"Say which: " + phrase.List(all, 8) + ". Or leave out -name: then each gets one of its own.",
				}})
		}
	}
}

// DiscardOnRequest discards the snapshots that one-off commands name.
func DiscardOnRequest(given *input.Given, out *draft.Draft) {
	for i := range given.Options.Asks {
		ask := &given.Options.Asks[i]
		if ask.Action != plan.AskDiscard {
			continue
		}
		s, exists := given.State.Snapshots.Get(string(ask.Instance))
		switch kept := given.Index.Images[ask.Instance]; {
		case !exists:
			refuseMissing(out, ask.Instance)
		case slices.ContainsFunc(given.Spec.Snapshots, func(b spec.Snapshot) bool { return b.Address == ask.Instance }):
			out.Fail(plan.Message{Code: plan.CodeInSpec, Address: ask.Instance, Source: kept.Source, Blocks: true,
				Summary: fmt.Sprintf("%s is kept by its block", ask.Instance),
				Detail:  []string{"Remove the block, then apply."}})
		case given.State.ReaderOf(s.Address) != nil:
			out.Fail(plan.Message{Code: plan.CodeTransition, Address: s.Address, Blocks: true,
				Summary: fmt.Sprintf("%s is needed to make %s", s.Address, given.State.ReaderOf(s.Address).Subject()),
				Detail:  []string{"Discard it once that is done."}})
		case given.State.HeirOf(given.Spec, s.Address) != nil:
			v := given.State.HeirOf(given.Spec, s.Address)
			out.Fail(plan.Message{Code: plan.CodeInSpec, Address: s.Address, Source: v.Source, Blocks: true,
				Summary: fmt.Sprintf("%s is needed to make %s", s.Address, v.Address),
				Detail:  []string{"Discard it once that volume is made or removed."}})
		default:
			discard(given, out, s, draft.AskReason(ask))
		}
	}
}

func refuseMissing(out *draft.Draft, snapshot spec.Address) {
	out.Fail(plan.Message{
		Code: plan.CodeNoInstance, Address: snapshot, Blocks: true, Summary: fmt.Sprintf("there is no %s", snapshot),
		Detail: []string{"`novaplan snapshot list` shows what there is."},
	})
}
