package sim

import (
	"bytes"
	"encoding/json"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func openCopy(t *testing.T, dir string, opts Options) *World {
	w, err := OpenCopy(dir, opts)
	must(t, err)
	t.Cleanup(func() { must(t, w.Close()) })
	return w
}

// wantObserved makes the calls of an observation in two worlds, and compares what those promise.
func wantObserved(t *testing.T, world, copied *World, name string) {
	t.Helper()
	observe := func(w *World) (answers []any) {
		c, ctx := open(t, w, name).(*conn), t.Context()
		note := func(v any, err error) { answers = append(answers, v, err != nil) }
		note(c.HostInfo(ctx))
		note(c.GetClaim(ctx))
		note(nil, c.LendDomains(ctx, func(all []hypervisor.Domain) { note(slices.Clone(all), nil) }))
		note(c.Networks(ctx))
		for _, pool := range []hypervisor.Pool{localPool, {Path: "/second"}, {Path: "/idle"}, {Path: "/new"}} {
			note(c.PeekPool(ctx, pool))
			note(nil, c.LendVolumes(ctx, pool, func(all []hypervisor.Volume) { note(slices.Clone(all), nil) }))
		}
		return append(answers, c.HostLoad(ctx))
	}
	if diff := cmp.Diff(observe(world), observe(copied), cmpopts.EquateEmpty(),
		cmpopts.IgnoreFields(hypervisor.Stamp{}, "Fleet", "Instance", "Request", "Record"),
		cmpopts.IgnoreFields(hypervisor.Volume{}, "Format", "FileBytes", "BackingPath")); diff != "" {
		t.Errorf("%s: %s", name, diff)
	}
}

// livelyWorld returns an open world whose journal is only a checkpoint.
func livelyWorld(t *testing.T, opts Options) (w *World, dir string, web hypervisor.Definition) {
	dir = closedWorld(t, 20)
	w = openDir(t, dir, opts)
	h := w.OpenDirect("kvm1")
	web = defineGuest(t, h, localPool, "web")
	web.NICs = []hypervisor.NIC{{MAC: "52:54:00:00:00:01", Kind: hypervisor.NetworkBridge, Source: "br7"}}
	must(t, h.DefineDomain(t.Context(), web))
	must(t, h.StartDomain(t.Context(), web.UUID))
	must(t, h.SetClaim(t.Context(), hypervisor.Claim{Cluster: "c"}))
	defineGuest(t, h, sharedPool, "db")
	defineGuest(t, h, hypervisor.Pool{Path: "/second"}, "cache")
	w.SetPoolInactive("kvm1", "/idle", true)
	must(t, w.Do("down kvm3"))
	must(t, w.RecreateJournal())
	return w, dir, web
}

func TestAnObservationOfACopyReadsNoPart(t *testing.T) {
	w, dir, _ := livelyWorld(t, Options{})
	defineGuest(t, w.OpenDirect("kvm2"), localPool, "late")
	copied := openCopy(t, dir, Options{})
	must(t, w.RecreateJournal()) // The copy's file is replaced under it.
	for _, name := range []string{"kvm1", "kvm1", "kvm2", "kvm3", "unknown"} {
		wantObserved(t, w, copied, name)
	}
	if platform.ReplacesOpenFiles && (copied.hosts["kvm1"].unread == nil || copied.hosts["kvm2"].unread != nil) {
		t.Error("only the host that changed after the checkpoint has to be complete")
	}
}

func TestACopyCanBeChanged(t *testing.T) {
	w, dir, web := livelyWorld(t, Options{})
	copied := openCopy(t, dir, Options{})
	wantObserved(t, w, copied, "kvm1")
	for _, w := range []*World{w, copied} {
		h := open(t, w, "kvm1")
		must(t, h.DestroyDomain(t.Context(), web.UUID))
		addDisk(t, h, localPool, "extra")
		must(t, w.Do("up kvm3"))
	}
	wantObserved(t, w, copied, "kvm1")
	wantObserved(t, w, copied, "kvm3")
	if diff := sameTruth(w.Truth(), copied.Truth()); diff != "" {
		t.Error(diff)
	}
}

func TestACopyFinishesTheWorkOfItsCheckpoint(t *testing.T) {
	opts := Options{Shutdown: time.Hour}
	w, dir, web := livelyWorld(t, opts)
	must(t, w.OpenDirect("kvm1").ShutdownDomain(t.Context(), web.UUID))
	must(t, w.RecreateJournal())
	if _, scheduled := openCopy(t, dir, opts).schedule.NextTime(); !scheduled {
		t.Error("the guest will never go off")
	}
}

// editJournal replaces the first occurrence of a text by one as long.
func editJournal(t *testing.T, dir, old, now string) {
	file := filepath.Join(dir, journalName)
	whole, err := os.ReadFile(file)
	if must(t, err); !bytes.Contains(whole, []byte(old)) {
		t.Fatalf("%q is not there", old)
	}
	must(t, os.WriteFile(file, bytes.Replace(whole, []byte(old), []byte(now), 1), 0o600))
}

func TestTheSummariesOfAnotherVersionArePassedOver(t *testing.T) {
	for _, field := range []string{".Load.VCPUs", ".FileBytes int"} {
		w, dir, _ := livelyWorld(t, Options{})
		editJournal(t, dir, field, strings.ToUpper(field))
		copied := openCopy(t, dir, Options{})
		if wantObserved(t, w, copied, "kvm1"); copied.hosts["kvm1"].unread != nil {
			t.Errorf("%s is unknown, and yet a summary was used", field)
		}
	}
}

func TestAPartOfAnotherVersionIsRefusedAtOnce(t *testing.T) {
	dir := closedWorld(t, 20)
	editJournal(t, dir, ".Domains.Def.Name", ".Domains.Def.NAME")
	if _, err := OpenCopy(dir, Options{}); err == nil || !strings.Contains(err.Error(), "another version") {
		t.Errorf("got %v", err)
	}
}

func TestWhatCannotBeReadIsNoEmptyHost(t *testing.T) {
	w, dir, _ := livelyWorld(t, Options{})
	copied := openCopy(t, dir, Options{})
	if copied.source == nil {
		return // All was read.
	}
	copied.hosts["kvm1"].unread.readDomains = func(*[]hypervisor.Domain) error { return io.ErrUnexpectedEOF }
	wantObserved(t, w, copied, "kvm1")
	must(t, os.Truncate(filepath.Join(dir, journalName), 100))
	err := open(t, copied, "kvm2").(*conn).LendDomains(t.Context(), func([]hypervisor.Domain) { t.Error("a list came") })
	if err == nil || !strings.Contains(err.Error(), "is damaged") {
		t.Errorf("got %v", err)
	}
}

func TestOtherSummariesHaveAnotherVersion(t *testing.T) {
	w, _, _ := livelyWorld(t, Options{})
	s := w.hosts["kvm1"].summarize()
	slices.SortFunc(s.Pools, func(a, b poolSummary) int { return strings.Compare(a.Path, b.Path) })
	slices.SortFunc(s.Networks, func(a, b hypervisor.Network) int { return strings.Compare(a.Name, b.Name) })
	domains, volumes := w.hosts["kvm1"].listAll()
	stored, err := json.Marshal([]any{s, domains, volumes})
	if must(t, err); crc32.ChecksumIEEE(stored) != 0x174845bf {
		t.Errorf("raise summaryVersion unless a field has changed, and then expect %#x here", crc32.ChecksumIEEE(stored))
	}
}
