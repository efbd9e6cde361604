package sim

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// TestFullDisk: hosts that can't write down what happens answer nothing, and go on by themselves when they can again.
// A restart in between knows what was answered.
func TestFullDisk(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		w, err := Open(dir, Options{})
		must(t, err)
		defer w.Close()
		a := open(t, w, "a1")
		def := defineGuest(t, a, localPool, "one")
		must(t, a.StartDomain(t.Context(), def.UUID))

		fills(t, w)
		want(t, "a call on a full disk", a.DestroyDomain(t.Context(), def.UUID), hypervisor.ErrUnknown)
		want(t, "the next one", a.StartDomain(t.Context(), def.UUID), hypervisor.ErrUnreachable)
		looked, err := OpenCopy(dir, Options{})
		must(t, err)
		if d, err := looked.OpenDirect("a1").GetDomain(t.Context(), def.UUID); err != nil ||
			d.Power != hypervisor.PowerRunning {
			t.Errorf("after a restart on a full disk: %v, %v", d.Power, err)
		}

		w.journal.dir = dir // there is room again
		<-time.After(repairInterval)
		d, err := a.GetDomain(t.Context(), def.UUID)
		if err != nil || d.Power != hypervisor.PowerOff {
			t.Errorf("with room again: %v, %v", d.Power, err)
		}
		must(t, a.StartDomain(t.Context(), def.UUID))
		again := reopen(t, w, Options{})
		if diff := sameTruth(w.Truth(), again.Truth()); diff != "" {
			t.Errorf("after a restart:\n%s", diff)
		}
	})
}

// fills lets every write of the journal fail after half a line.
func fills(t *testing.T, w *World) {
	path := filepath.Join(w.journal.dir, journalName)
	file, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0o600)
	must(t, err)
	_, err = file.WriteString(`[{"k":"dom`)
	must(t, err)
	must(t, file.Close())
	w.journal.file.Close()
	w.journal.file, err = os.Open(path) // read-only
	must(t, err)
	w.journal.dir = filepath.Join(w.journal.dir, "full")
}

// TestRenew: what was removed under the hosts is there again, and they go on.
func TestRenew(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "hosts")
	w := openDir(t, dir, Options{})
	a := open(t, w, "a1")
	def := defineGuest(t, a, localPool, "one")
	must(t, os.RemoveAll(dir))
	must(t, a.StartDomain(t.Context(), def.UUID)) // written to no disk
	must(t, w.RecreateJournal())
	addDisk(t, a, localPool, "two")
	if _, err := Open(dir, Options{}); err == nil {
		t.Error("somebody else could open them")
	}
	again := reopen(t, w, Options{})
	if diff := sameTruth(w.Truth(), again.Truth()); diff != "" {
		t.Errorf("after a restart:\n%s", diff)
	}
}
