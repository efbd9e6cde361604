package reconcile_test

import (
	"context"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// saidDuring returns the notes and warnings of the operations that do runs.
func (l *lab) saidDuring(do func()) string {
	ctx, stop := context.WithCancel(l.t.Context())
	feed, said := l.c.Follow(ctx), make(chan string)
	go func() {
		var lines []string
		for p := range feed {
			if p.Step == state.StepNote || p.Step == state.StepWarning {
				lines = append(lines, p.Message)
			}
		}
		said <- strings.Join(lines, "\n")
	}()
	do()
	synctest.Wait()
	stop()
	return <-said
}

// extensionsOn returns the extensions of a host's files, or of the shared ones for "".
func (l *lab) extensionsOn(host string) string {
	var all []string
	for _, d := range l.world.Truth().Disks {
		if d.Host == host {
			all = append(all, path.Ext(d.Name))
		}
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func TestReleasedHostIsCleared(t *testing.T) {
	create := func(name, backing string) func(*lab) {
		return func(l *lab) {
			v := hypervisor.VolumeSpec{Name: name, Format: "qcow2", Bytes: 1 << 40}
			if backing != "" {
				v.BackingPath, v.BackingFormat = "/srv/vms/"+backing, "qcow2"
			}
			_, err := l.openHost(1).CreateVolume(l.t.Context(), hypervisor.Pool{Path: "/srv/vms"}, v)
			l.must(err)
		}
	}
	both := func(first, second func(*lab)) func(*lab) {
		return func(l *lab) {
			first(l)
			second(l)
		}
	}
	fault := func(kind sim.FaultKind, times int) func(*lab) {
		return func(l *lab) {
			l.world.Inject(sim.Fault{Kind: kind, Host: "kvm1", Method: "DeleteVolume", After: time.Hour, Times: times})
		}
	}
	for name, tc := range map[string]struct {
		prepare    func(*lab)
		left, says string
	}{
		"nothing stays":  {func(*lab) {}, "", ""},
		"a foreign file": {create("theirs.img", ""), ".img", ""},
		"a backup":       {create("np-backup-1.img", ""), ".img", "`cd /srv/vms && rm -r np-backup-*`"},
		"a foreign overlay": {create("theirs.img", debianFile+".qcow2"), ".img .ok .qcow2",
			"still use. Only when all of those are deleted, run `cd /srv/vms && rm " + debianFile},
		"a late deletion":             {fault(sim.Late, 1), ".ok", "rm np-image-*.ok"},
		"a lost answer":               {fault(sim.Lose, 1), ".ok", "rm np-image-*.ok"},
		"a pool that fails":           {fault(sim.Fail, 0), ".ok .qcow2", "may stay on the host: files in /srv/vms"},
		"an undeclared shared folder": {func(l *lab) { l.world.ShareFolder("/srv/vms") }, "", "other hosts see too"},
		"an unrecorded medium": {both(create("np-image-ab.raw", ""), create("np-image-ab.ok", "")), ".ok .raw",
			"aren't recorded as this fleet's. If nothing else needs them, run `cd /srv/vms && rm np-image-ab.raw"},
		"an upload": {create("np-image-ab.qcow2", ""), ".qcow2", "upload hasn't ended"},
		"the only copy": {func(l *lab) { l.must(l.world.DeleteFiles("kvm2", "/srv/vms/np-image-*")) },
			".ok .qcow2", "only copy of image.debian"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 2, false)
				l.startController()
				defer l.kill()
				l.spec.Images[0].Precache = &spec.Precache{}
				l.apply()
				l.spec.Images[0].Precache = nil
				tc.prepare(l)
				l.spec.Hosts = l.spec.Hosts[1:]
				said := l.saidDuring(l.apply)
				if got := l.extensionsOn("kvm1"); got != tc.left {
					t.Errorf("kvm1 has %q, want %q", got, tc.left)
				}
				if !strings.Contains(said, tc.says) || tc.says == "" && said != "" {
					t.Errorf("the release says %q, want %q", said, tc.says)
				}
				if _, err := l.openHost(1).GetClaim(t.Context()); err == nil {
					t.Error("kvm1 is still claimed")
				}
				time.Sleep(2 * time.Hour)
			})
		})
	}
}

// TestLastHostsClearSharedPools also checks that they leave an image which the fleet has never used.
func TestLastHostsClearSharedPools(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, true)
		l.startController()
		defer l.kill()
		l.spec.Images[0].Precache = &spec.Precache{}
		l.apply()
		other := hypervisor.VolumeSpec{Name: "np-image-0123456789ab.raw", Format: "raw", Bytes: 512}
		_, err := l.openHost(1).CreateVolume(t.Context(), hypervisor.Pool{Path: "/srv/vms", Shared: true}, other)
		l.must(err)
		l.spec.Hosts = l.spec.Hosts[1:]
		if said, got := l.saidDuring(l.apply), l.extensionsOn(""); said != "" || got != ".ok .qcow2 .raw" {
			t.Errorf("after the first host the pool has %q, and the release says %q", got, said)
		}
		said := l.saidDuring(l.destroy)
		if got := l.extensionsOn(""); got != ".raw" || strings.Count(said, other.Name) != 1 {
			t.Errorf("after the last hosts the pool has %q, and the release says %q", got, said)
		}
		if n := l.rec.State().Images.Len(); n != 0 {
			t.Errorf("%d images are still recorded", n)
		}
	})
}

// TestSharedImageOutlivesItsFleet checks that no host deletes an image for which only another host has a use.
func TestSharedImageOutlivesItsFleet(t *testing.T) {
	image := "/srv/vms/" + debianFile + ".qcow2"
	local := hypervisor.Pool{Path: "/srv/local"}
	guest := func(l *lab) {
		_, err := l.world.DefineForeign("kvm1", "theirs", image)
		l.must(err)
	}
	overlay := func(l *lab) {
		_, err := l.openHost(1).EnsurePool(l.t.Context(), local)
		l.must(err)
		_, err = l.openHost(1).CreateVolume(l.t.Context(), local, hypervisor.VolumeSpec{
			Name: "theirs.qcow2", Format: "qcow2", Bytes: 1 << 40, BackingPath: image, BackingFormat: "qcow2",
		})
		l.must(err)
	}
	delay := func(l *lab, host string) {
		l.world.Inject(sim.Fault{Kind: sim.Delay, Host: host, Method: "GetClaim", After: 3 * time.Second})
	}
	for name, prepare := range map[string]func(*lab){
		"a guest on the first host":    func(l *lab) { guest(l); delay(l, "kvm2") },
		"a guest on the last host":     func(l *lab) { guest(l); delay(l, "kvm1") },
		"an overlay on the first host": func(l *lab) { overlay(l); delay(l, "kvm2") },
		"an overlay on the last host":  func(l *lab) { overlay(l); delay(l, "kvm1") },
		"a guest on a host that was retired": func(l *lab) {
			guest(l)
			l.spec.Hosts = l.spec.Hosts[1:]
			l.apply()
		},
		"a guest on a host that can't list the pool": func(l *lab) {
			guest(l)
			delay(l, "kvm2")
			l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm1", Method: "ListVolumes"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 2, true)
				l.spec.Pools = append(l.spec.Pools,
					spec.Pool{Address: "pool.local", Name: "local", Type: spec.PoolDir, Path: local.Path})
				l.startController()
				defer l.kill()
				l.spec.Images[0].Precache = &spec.Precache{Pools: []spec.Address{"pool.vms"}}
				l.apply()
				l.spec.Images[0].Precache = nil
				prepare(l)
				said := l.saidDuring(l.destroy)
				if got := l.extensionsOn(""); got != ".ok .qcow2" || !strings.Contains(said, path.Base(image)) {
					t.Errorf("the pool has %q, and the release says %q", got, said)
				}
			})
		})
	}
}

// tidiedDriver counts the calls of Tidy, which simulated hosts lack.
type tidiedDriver struct {
	hypervisor.Driver
	calls atomic.Int32
}

type tidiedHost struct {
	hypervisor.Host
	driver *tidiedDriver
}

func (d *tidiedDriver) Open(ctx context.Context, target hypervisor.Target) (hypervisor.Host, error) {
	h, err := d.Driver.Open(ctx, target)
	return tidiedHost{h, d}, err
}

func (h tidiedHost) Tidy(context.Context) ([]string, error) {
	h.driver.calls.Add(1)
	return nil, nil
}

func TestHostThatIsPutBackIsNotCleared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		driver := &tidiedDriver{Driver: l.world}
		l.drv = driver
		l.startController()
		defer l.kill()
		l.spec.Images[0].Precache = &spec.Precache{}
		l.apply()
		all := l.spec.Hosts
		l.spec.Hosts = all[1:]
		l.world.Inject(sim.Fault{Kind: sim.Delay, Host: "kvm1", Method: "GetVolume", After: 5 * time.Second, Times: 1})
		release := l.approve()
		time.Sleep(time.Second)
		l.spec.Hosts = all
		l.apply()
		l.must(l.c.AwaitOperations(t.Context(), release))
		if got, n := l.extensionsOn("kvm1"), driver.calls.Load(); got != ".ok .qcow2" || n != 0 {
			t.Errorf("kvm1 has %q, and was tidied %d times", got, n)
		}
		l.apply()
		l.destroy()
		if n := driver.calls.Load(); n != 2 {
			t.Errorf("%d hosts were tidied by a destroy, want 2", n)
		}
	})
}
