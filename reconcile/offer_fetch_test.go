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

// downloadLab is a lab whose drift controller has been downloading the image of an offer for a minute.
type downloadLab struct {
	*lab
	offers   *driftcontrol.SpecQueue
	download slowDownload
}

func (l *downloadLab) save() {
	l.offers.Put(driftcontrol.Offer{Spec: new(l.copySpec()), By: "test", Folder: "/srv/fleet", Saved: time.Now()})
}

func (l *downloadLab) useFirstMirror() {
	l.spec.Images[0].Location, l.spec.Images[0].Checksum = firstMirror, mirroredDigest
}

func (l *downloadLab) expect(mirror string, plans int) {
	l.t.Helper()
	st := l.rec.State()
	if got := st.Desired.Spec.Images[0].Location; got != mirror || st.Plans.Len() != plans {
		l.t.Errorf("%s is in force with %d pending plans, want %s with %d", got, st.Plans.Len(), mirror, plans)
		for _, p := range st.Plans.All() {
			l.t.Logf("%s: %q", p.Summary, p.Why)
		}
	}
}

func (l *downloadLab) expectNoDownload() {
	l.t.Helper()
	if callers, _ := l.download.join(0); callers > 0 {
		l.t.Error("the download goes on")
	}
}

var duringDownload = map[string]func(*downloadLab){
	"a hotfix isn't reverted": func(l *downloadLab) {
		l.useFirstMirror()
		l.spec.Instances[0].State = spec.Stopped
		l.apply()
		time.Sleep(2 * time.Hour)
		l.expect(firstMirror, 1)
	},
	"a stricter policy counts": func(l *downloadLab) {
		l.setSettings(state.Settings{AutoApply: state.ApplyNone})
		time.Sleep(2 * time.Hour)
		l.expect(firstMirror, 1)
	},
	"the source is no longer followed": func(l *downloadLab) {
		l.offers.Clear()
		time.Sleep(time.Second)
		l.expectNoDownload()
		time.Sleep(3 * time.Hour)
		l.expect(firstMirror, 0)
	},
	"a revert doesn't wait": func(l *downloadLab) {
		l.useFirstMirror()
		l.spec.Instances[0].State = spec.Stopped
		l.save()
		l.timeUntil(time.Minute, "the stop", func() bool { return l.runningTotal() == 1 })
		revision := l.rec.State().Revision
		time.Sleep(10 * time.Minute)
		l.expectNoDownload()
		time.Sleep(2 * time.Hour)
		if l.expect(firstMirror, 0); l.rec.State().Revision != revision {
			l.t.Error("the superseded offer was applied")
		}
	},
	"a drain goes ahead of the image": func(l *downloadLab) {
		_, host := l.vm(0)
		l.setMode(host, spec.ModeDrain)
		l.save()
		l.timeUntil(5*time.Minute, "the drain", func() bool { _, now := l.vm(0); return now != host })
		l.expect(firstMirror, 0)
		time.Sleep(time.Hour)
		l.expect(secondMirror, 0)
	},
	"frequent saves don't start it again": func(l *downloadLab) {
		for range 53 {
			l.save()
			time.Sleep(70 * time.Second) // No save falls on the instant at which the download ends.
			if l.rec.State().Desired.Spec.Images[0].Location == secondMirror {
				break
			}
		}
		l.expect(secondMirror, 0)
	},
}

func TestWhileAnOfferDownloads(t *testing.T) {
	for name, test := range duringDownload {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := &downloadLab{lab: newLab(t, 2, true), offers: driftcontrol.NewSpecQueue()}
				l.rec, l.opts.Contents = cluster.NewMemory(state.Real), l.download.fetch
				l.useFirstMirror()
				l.wantInstances(2)
				l.startController()
				defer l.kill()
				l.apply()
				l.setSettings(state.Settings{AutoApply: state.ApplyAll})
				defer l.startDriftController(driftcontrol.Options{Offers: l.offers})()
				time.Sleep(time.Minute)
				l.spec.Images[0].Location, l.spec.Images[0].Checksum = secondMirror, ""
				l.save()
				time.Sleep(time.Minute)
				test(l)
			})
		})
	}
}
