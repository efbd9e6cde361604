package journal_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
)

func journalOf(action state.Action, kind state.Kind, steps string) journal.Journal {
	in := &state.Instance{UUID: "u", Host: "host.a", Generation: 1, Pool: state.Pool{Path: "/p"}}
	in.Disks = []state.Disk{{Role: "root", Path: "/p/np-u-root-g1-x.qcow2", Format: "qcow2"}}
	op := state.Operation{
		Action: action, Kind: kind, Instance: "instance.vm", From: "host.a", Pool: state.Pool{Path: "/q"},
		Steps: strings.Split(steps, ","),
	}
	if action == state.Migrate {
		op.To = "host.b"
	}
	return journal.Journal{Op: &op, Instance: in}
}

// The steps and names are those of released versions, whose open operations must still find their files.
func TestJournalOfStoredSteps(t *testing.T) {
	const copied, moved, own = "b/p/np-u-root-g2-x.qcow2", "a/q/np-u-root-g2-x.qcow2", "a/p/np-u-root-g1-x.qcow2"
	for _, c := range []struct {
		action      state.Action
		kind        state.Kind
		steps, want string
	}{
		{state.Create, "", "define", "a/p/np-u-root-0.qcow2 offered, a/p/np-u-config-0.img offered"},
		{state.Migrate, state.Cold, "was-on,copy,define", ""}, // Without a token, they may be the source's files.
		{state.Migrate, state.Cold, "files x", copied + " intended, b/p/np-u-probe-g2-x.img intended"},
		{state.Migrate, state.Cold, "apart,files x,copied x,copy", copied + " offered"},
		{state.Migrate, state.Cold, "apart,files x,fingerprints x 1,copied x,fingerprints x 1 2,moved",
			copied + " current 1 2"},
		{state.Migrate, state.Cold, "apart,files x,copied x,files y,copied y,moved",
			copied + " offered, b/p/np-u-root-g2-y.qcow2 current"},
		{state.Migrate, state.Cold, "apart,files x,flat 0 x",
			"a/p/np-u-flat0-g2-x.qcow2 intended, " + copied + " intended"},
		{state.Migrate, state.Live, "apart,files x,landed", copied + " offered"},
		{state.Migrate, state.Live, "apart,files x,free 0 x,files y,free 0 y", "b/p/np-u-root-g1-x.qcow2 intended"},
		{state.Migrate, state.Live, "apart,files x,free 0 x,made 0 x,released 0 x", ""},
		{state.RebuildOrRestore, "", "files x", own + " intended, a/p/np-u-config-g1-x.img intended"},
		{state.RebuildOrRestore, "", "files x,disks,was-on", own + " filled"},
		{state.RebuildOrRestore, state.Restore, "files x,disks,cut", own + " offered"},
		{state.Revert, state.Rebuilt, "files x,copied,cut,define,booted", own + " current"},
		{state.Revert, state.Rebuilt, "cut,define", ""},
		{state.MoveDisks, "", "copy 0 x,fingerprints x 1", moved + " filled 1"},
		{state.MoveDisks, "", "mirror 0 x,made 0 x,decided,switching x,switched x,copy 0 y",
			moved + " offered, a/q/np-u-root-g2-y.qcow2 intended"},
		{state.Shelve, "", "files x,copied x", "a/q/np-u-root-g1-x.qcow2 filled"},
		{state.SnapshotOrBackup, "", "files x,still", "a/p/np-u-snapshot-x.qcow2 intended"},
	} {
		var got []string
		j := journalOf(c.action, c.kind, c.steps)
		for _, f := range j.Files() {
			stage := []string{"intended", "filled", "offered", "current"}[f.Stage]
			text := fmt.Sprintln(f.Ref.Host.Short()+f.Ref.Path(), stage, strings.Join(f.Fingerprints, " "))
			got = append(got, strings.TrimSpace(text))
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s %s after %s: got %q, want %q", c.kind, c.action, c.steps, got, c.want)
		}
	}
}

func TestSourceOfLiveMigrationCountsOnceItHasRunAgain(t *testing.T) {
	for steps, want := range map[string]journal.Stage{
		"files x,moved": journal.Filled, "files x,moved,ran at source": journal.Offered,
	} {
		j := journalOf(state.Migrate, state.Live, steps)
		if f, made := j.EntryOf(j.RefOf("host.a", j.Instance.Disks[0])); made || f.Stage != want {
			t.Errorf("after %s: got %+v, want stage %d", steps, f, want)
		}
	}
}

func TestConfigDriveGoesToAPoolThatHoldsFiles(t *testing.T) {
	for pool, want := range map[state.Pool]string{
		{Path: "/p", Shared: true}: "/p/np-u-config-0.img",
		{Path: "rbd:vms"}:          state.DefaultPool + "/np-u-config-0.img",
	} {
		j := journal.Journal{Op: &state.Operation{}, Instance: &state.Instance{UUID: "u", Pool: pool}}
		d := j.NewDisk(hypervisor.DiskConfig, 1)
		if at := j.RefOf("host.a", d); d.Path != want || at.Path() != want || at != j.HomeRef("host.a", d) {
			t.Errorf("in %v: got %s at %v, want %s", pool, d.Path, at, want)
		}
	}
}
