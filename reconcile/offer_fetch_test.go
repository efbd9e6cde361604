package reconcile_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/spec"
)

const (
	firstMirror  = "https://a.example.org/debian.qcow2"
	secondMirror = "https://b.example.org/debian.qcow2"
)

var mirroredDigest = "sha256:" + strings.Repeat("12", 32)

// slowDownload takes an hour. As in the image store, callers share it, and it is lost when the last of them leaves.
type slowDownload struct {
	mu      sync.Mutex
	callers int
	ends    time.Time
}

func (s *slowDownload) join(callers int) (now int, left time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.callers == 0 {
		s.ends = time.Now().Add(time.Hour)
	}
	s.callers += callers
	return s.callers, time.Until(s.ends)
}

func (s *slowDownload) fetch(ctx context.Context, _ spec.Image) (string, error) {
	_, left := s.join(1)
	defer s.join(-1)
	select {
	case <-time.After(left):
		return mirroredDigest, nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// downloadFleet is a fleet whose drift controller has been downloading the image of an offer for a minute.
type downloadFleet struct {
	*fleet
	offers   *driftcontrol.SpecQueue
	download slowDownload
}

func (f *downloadFleet) save() {
	f.offers.Put(driftcontrol.Offer{Spec: new(f.copySpec()), By: "test", Folder: "/srv/fleet", Saved: time.Now()})
}

func (f *downloadFleet) useFirstMirror() {
	f.spec.Images[0].Location, f.spec.Images[0].Checksum = firstMirror, mirroredDigest
}

func (f *downloadFleet) expect(mirror string, plans int) {
	f.t.Helper()
	st := f.rec.State()
	if got := st.Desired.Spec.Images[0].Location; got != mirror || st.Plans.Len() != plans {
		f.t.Errorf("%s is in force with %d pending plans, want %s with %d", got, st.Plans.Len(), mirror, plans)
		for _, p := range st.Plans.All() {
			f.t.Logf("%s: %q", p.Summary, p.Why)
		}
	}
}

func (f *downloadFleet) expectNoDownload() {
	f.t.Helper()
	if callers, _ := f.download.join(0); callers > 0 {
		f.t.Error("the download goes on")
	}
}

var duringDownload = map[string]func(*downloadFleet){
	"a hotfix isn't reverted": func(f *downloadFleet) {
		f.useFirstMirror()
		f.spec.Instances[0].State = spec.Stopped
		f.apply()
		time.Sleep(2 * time.Hour)
		f.expect(firstMirror, 1)
	},
	"a stricter policy counts": func(f *downloadFleet) {
		f.setSettings(state.Settings{AutoApply: state.ApplyNone})
		time.Sleep(2 * time.Hour)
		f.expect(firstMirror, 1)
	},
	"the source is no longer followed": func(f *downloadFleet) {
		f.offers.Clear()
		time.Sleep(time.Second)
		f.expectNoDownload()
		time.Sleep(3 * time.Hour)
		f.expect(firstMirror, 0)
	},
	"a revert doesn't wait": func(f *downloadFleet) {
		f.useFirstMirror()
		f.spec.Instances[0].State = spec.Stopped
		f.save()
		f.timeUntil(time.Minute, "the stop", func() bool { return f.runningTotal() == 1 })
		revision := f.rec.State().Revision
		time.Sleep(10 * time.Minute)
		f.expectNoDownload()
		time.Sleep(2 * time.Hour)
		if f.expect(firstMirror, 0); f.rec.State().Revision != revision {
			f.t.Error("the superseded offer was applied")
		}
	},
	"a drain goes ahead of the image": func(f *downloadFleet) {
		_, host := f.vm(0)
		f.setMode(host, spec.ModeDrain)
		f.save()
		f.timeUntil(5*time.Minute, "the drain", func() bool { _, now := f.vm(0); return now != host })
		f.expect(firstMirror, 0)
		time.Sleep(time.Hour)
		f.expect(secondMirror, 0)
	},
	"frequent saves don't start it again": func(f *downloadFleet) {
		for range 53 {
			f.save()
			time.Sleep(70 * time.Second) // No save falls on the instant at which the download ends.
			if f.rec.State().Desired.Spec.Images[0].Location == secondMirror {
				break
			}
		}
		f.expect(secondMirror, 0)
	},
}

func TestWhileAnOfferDownloads(t *testing.T) {
	for name, test := range duringDownload {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &downloadFleet{fleet: newFleet(t, 2, true), offers: driftcontrol.NewSpecQueue()}
				f.rec, f.opts.Contents = cluster.NewMemory(state.Real), f.download.fetch
				f.useFirstMirror()
				f.wantInstances(2)
				f.startController()
				defer f.kill()
				f.apply()
				f.setSettings(state.Settings{AutoApply: state.ApplyAll})
				defer f.startDriftController(driftcontrol.Options{Offers: f.offers})()
				time.Sleep(time.Minute)
				f.spec.Images[0].Location, f.spec.Images[0].Checksum = secondMirror, ""
				f.save()
				time.Sleep(time.Minute)
				test(f)
			})
		})
	}
}
