package sim

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// closedWorld returns the folder of a world with ten guests on each host.
func closedWorld(t testing.TB, hosts int) string {
	dir := t.TempDir()
	w := openDir(t, dir, Options{})
	for i := range 10 * hosts {
		h := w.OpenDirect(fmt.Sprint("kvm", i/10))
		def := defineGuest(t, h, localPool, fmt.Sprint("vm", i))
		must(t, h.SetStamp(t.Context(), def.UUID, hypervisor.Stamp{Cluster: "c", Record: strings.Repeat("x", 1000)}))
	}
	must(t, w.Close())
	return dir
}

func TestALargeWorldIsLeftAsACheckpoint(t *testing.T) {
	dir := closedWorld(t, 20)
	file := filepath.Join(dir, journalName)
	whole, err := os.ReadFile(file)
	must(t, err)
	if lines := bytes.Count(whole, []byte(`[{"k":`)); lines != 1 {
		t.Errorf("the next reader has %d lines of JSON to decode", lines)
	}
	w, err := OpenCopy(dir, Options{})
	must(t, err)
	if n := len(w.Truth().Domains); n != 200 {
		t.Errorf("%d domains", n)
	}
	for message, content := range map[string][]byte{
		"is damaged": whole[:len(whole)/2],
		fmt.Sprint("damaged at byte ", len(whole)): append(whole, "rubbish\n"...),
	} {
		must(t, os.WriteFile(file, content, 0o600))
		if _, err := OpenCopy(dir, Options{}); err == nil || !strings.Contains(err.Error(), message) {
			t.Errorf("got %v, want %q", err, message)
		}
	}
}

func TestACopyCanBeChanged(t *testing.T) {
	dir := closedWorld(t, 20)
	w := openDir(t, dir, Options{})
	must(t, w.OpenDirect("kvm1").StartDomain(t.Context(), guestID("vm10")))
	must(t, w.Do("down kvm3"))
	must(t, w.RecreateJournal())
	copied, err := OpenCopy(dir, Options{})
	must(t, err)
	defer copied.Close()
	for _, w := range []*World{w, copied} {
		h := open(t, w, "kvm1")
		must(t, h.DestroyDomain(t.Context(), guestID("vm10")))
		addDisk(t, h, localPool, "extra")
		must(t, w.Do("up kvm3"))
	}
	if diff := sameTruth(w.Truth(), copied.Truth()); diff != "" {
		t.Error(diff)
	}
}

// The checkpoint knows nothing of what happened afterwards.
func TestACopyAnswersLikeItsWorld(t *testing.T) {
	dir := closedWorld(t, 20)
	w := openDir(t, dir, Options{})
	h := w.OpenDirect("kvm1")
	first, err := h.ListDomains(t.Context())
	must(t, err)
	must(t, h.StartDomain(t.Context(), defineGuest(t, h, localPool, "late").UUID))
	must(t, h.UndefineDomain(t.Context(), first[0].UUID))
	must(t, h.DeleteVolume(t.Context(), localPool, filepath.Base(first[0].Disks[0])))
	copied, err := OpenCopy(dir, Options{})
	must(t, err)
	defer copied.Close()
	answers := func(w *World, name string) []any {
		h := w.OpenDirect(name)
		domains, err := h.ListDomains(t.Context())
		must(t, err)
		volumes, err := h.ListVolumes(t.Context(), localPool)
		must(t, err)
		room, err := h.EnsurePool(t.Context(), localPool)
		must(t, err)
		return []any{domains, volumes, room, w.hosts[name].names}
	}
	for _, name := range []string{"kvm1", "kvm2", "kvm2"} {
		if diff := cmp.Diff(answers(w, name), answers(copied, name), cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
	if diff := sameTruth(w.Truth(), copied.Truth()); diff != "" {
		t.Error(diff)
	}
}

func TestASmallWorldStaysText(t *testing.T) {
	dir := closedWorld(t, 1)
	must(t, openDir(t, dir, Options{}).Close())
	whole, err := os.ReadFile(filepath.Join(dir, journalName))
	must(t, err)
	if bytes.HasPrefix(whole, []byte(checkpointLine)) {
		t.Error("it was written as a checkpoint")
	}
}

// A checkpoint leaves zero values out, but a filter that says nothing is not the same as none.
func TestACheckpointKeepsAnEmptyFilter(t *testing.T) {
	w := openDir(t, closedWorld(t, 20), Options{})
	def := defineGuest(t, w.OpenDirect("a1"), localPool, "web")
	def.NICs = []hypervisor.NIC{{MAC: "52:54:00:00:00:01", Filter: &hypervisor.Filter{}}}
	must(t, w.OpenDirect("a1").DefineDomain(t.Context(), def))
	h := reopen(t, reopen(t, w, Options{}), Options{}).hosts["a1"]
	if h.domains[def.UUID].Def.NICs[0].Filter == nil || len(h.filters[def.UUID]) != 1 {
		t.Error("the filter is gone")
	}
}

func TestZerosOfAnUploadComeBack(t *testing.T) {
	h := openDir(t, t.TempDir(), Options{}).OpenDirect("a1")
	content := make([]byte, 100_001)
	content[0], content[50_000] = 1, 2
	_, err := h.CreateVolume(t.Context(), sharedPool, hypervisor.VolumeSpec{Name: "drive", Format: "raw"})
	must(t, err)
	must(t, h.UploadVolume(t.Context(), sharedPool, "drive", bytes.NewReader(content), int64(len(content)), nil))
	var back bytes.Buffer
	must(t, h.DownloadVolume(t.Context(), sharedPool, "drive", &back, nil))
	if !bytes.Equal(back.Bytes(), content) {
		t.Errorf("%d other bytes came back", back.Len())
	}
}

func BenchmarkLook(b *testing.B) {
	dir := closedWorld(b, 1000)
	for b.Loop() {
		_, err := OpenCopy(dir, Options{})
		must(b, err)
	}
}
