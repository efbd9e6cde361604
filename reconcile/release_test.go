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

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// extensionsOn returns the extensions of a host's files, or of the shared ones for "".
func (f *fleet) extensionsOn(host string) string {
	var all []string
	for _, d := range f.world.Truth().Disks {
		if d.Host == host {
			all = append(all, path.Ext(d.Name))
		}
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func TestReleasedHostIsCleared(t *testing.T) {
	create := func(name, backing string) func(*fleet) {
		return func(f *fleet) {
			v := hypervisor.VolumeSpec{Name: name, Format: "qcow2", Bytes: 1 << 40}
			if backing != "" {
				v.BackingPath, v.BackingFormat = "/srv/vms/"+backing, "qcow2"
			}
			_, err := f.openHost(1).CreateVolume(f.t.Context(), hypervisor.Pool{Path: "/srv/vms"}, v)
			f.must(err)
		}
	}
	both := func(first, second func(*fleet)) func(*fleet) {
		return func(f *fleet) {
			first(f)
			second(f)
		}
	}
	fault := func(kind sim.FaultKind, times int) func(*fleet) {
		return func(f *fleet) {
			f.world.Inject(sim.Fault{Kind: kind, Host: "kvm1", Method: "DeleteVolume", After: time.Hour, Times: times})
		}
	}
	for name, tc := range map[string]struct {
		prepare    func(*fleet)
		left, says string
	}{
		"nothing stays":  {func(*fleet) {}, "", ""},
		"a foreign file": {create("theirs.img", ""), ".img", ""},
		"a backup":       {create("np-backup-1.img", ""), ".img", "`cd /srv/vms && rm -r np-backup-*`"},
		"a foreign overlay": {create("theirs.img", debianFile+".qcow2"), ".img .ok .qcow2",
			"still use. Only when all of those are deleted, run `cd /srv/vms && rm " + debianFile},
		"a late deletion":             {fault(sim.Late, 1), ".ok", "rm np-image-*.ok"},
		"a lost answer":               {fault(sim.Lose, 1), ".ok", "rm np-image-*.ok"},
		"a pool that fails":           {fault(sim.Fail, 0), ".ok .qcow2", "may stay on the host: files in /srv/vms"},
		"an undeclared shared folder": {func(f *fleet) { f.world.ShareFolder("/srv/vms") }, "", "other hosts see too"},
		"an unrecorded medium": {both(create("np-image-ab.raw", ""), create("np-image-ab.ok", "")), ".ok .raw",
			"aren't recorded as this fleet's. If nothing else needs them, run `cd /srv/vms && rm np-image-ab.raw"},
		"an upload": {create("np-image-ab.qcow2", ""), ".qcow2", "upload hasn't ended"},
		"the only copy": {func(f *fleet) { f.must(f.world.DeleteFiles("kvm2", "/srv/vms/np-image-*")) },
			".ok .qcow2", "only copy of image.debian"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 2, false)
				f.startController()
				defer f.kill()
				f.spec.Images[0].Precache = &spec.Precache{}
				f.apply()
				f.spec.Images[0].Precache = nil
				tc.prepare(f)
				f.spec.Hosts = f.spec.Hosts[1:]
				said := f.saidDuring(f.apply)
				if got := f.extensionsOn("kvm1"); got != tc.left {
					t.Errorf("kvm1 has %q, want %q", got, tc.left)
				}
				if !strings.Contains(said, tc.says) || tc.says == "" && said != "" {
					t.Errorf("the release says %q, want %q", said, tc.says)
				}
				if _, err := f.openHost(1).GetClaim(t.Context()); err == nil {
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
		f := newFleet(t, 3, true)
		f.startController()
		defer f.kill()
		f.spec.Images[0].Precache = &spec.Precache{}
		f.apply()
		other := hypervisor.VolumeSpec{Name: "np-image-0123456789ab.raw", Format: "raw", Bytes: 512}
		_, err := f.openHost(1).CreateVolume(t.Context(), hypervisor.Pool{Path: "/srv/vms", Shared: true}, other)
		f.must(err)
		f.spec.Hosts = f.spec.Hosts[1:]
		if said, got := f.saidDuring(f.apply), f.extensionsOn(""); said != "" || got != ".ok .qcow2 .raw" {
			t.Errorf("after the first host the pool has %q, and the release says %q", got, said)
		}
		said := f.saidDuring(f.destroy)
		if got := f.extensionsOn(""); got != ".raw" || strings.Count(said, other.Name) != 1 {
			t.Errorf("after the last hosts the pool has %q, and the release says %q", got, said)
		}
		if n := f.rec.State().Images.Len(); n != 0 {
			t.Errorf("%d images are still recorded", n)
		}
	})
}

// TestSharedImageOutlivesItsFleet checks that no host deletes an image for which only another host has a use.
func TestSharedImageOutlivesItsFleet(t *testing.T) {
	image := "/srv/vms/" + debianFile + ".qcow2"
	local := hypervisor.Pool{Path: "/srv/local"}
	guest := func(f *fleet) {
		_, err := f.world.DefineForeign("kvm1", "theirs", image)
		f.must(err)
	}
	overlay := func(f *fleet) {
		_, err := f.openHost(1).EnsurePool(f.t.Context(), local)
		f.must(err)
		_, err = f.openHost(1).CreateVolume(f.t.Context(), local, hypervisor.VolumeSpec{
			Name: "theirs.qcow2", Format: "qcow2", Bytes: 1 << 40, BackingPath: image, BackingFormat: "qcow2",
		})
		f.must(err)
	}
	delay := func(f *fleet, host string) {
		f.world.Inject(sim.Fault{Kind: sim.Delay, Host: host, Method: "GetClaim", After: 3 * time.Second})
	}
	for name, prepare := range map[string]func(*fleet){
		"a guest on the first host":    func(f *fleet) { guest(f); delay(f, "kvm2") },
		"a guest on the last host":     func(f *fleet) { guest(f); delay(f, "kvm1") },
		"an overlay on the first host": func(f *fleet) { overlay(f); delay(f, "kvm2") },
		"an overlay on the last host":  func(f *fleet) { overlay(f); delay(f, "kvm1") },
		"a guest on a host that was retired": func(f *fleet) {
			guest(f)
			f.spec.Hosts = f.spec.Hosts[1:]
			f.apply()
		},
		"a guest on a host that can't list the pool": func(f *fleet) {
			guest(f)
			delay(f, "kvm2")
			f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm1", Method: "ListVolumes"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 2, true)
				f.spec.Pools = append(f.spec.Pools,
					spec.Pool{Address: "pool.local", Name: "local", Type: spec.PoolDir, Path: local.Path})
				f.startController()
				defer f.kill()
				f.spec.Images[0].Precache = &spec.Precache{Pools: []spec.Address{"pool.vms"}}
				f.apply()
				f.spec.Images[0].Precache = nil
				prepare(f)
				said := f.saidDuring(f.destroy)
				if got := f.extensionsOn(""); got != ".ok .qcow2" || !strings.Contains(said, path.Base(image)) {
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
		f := newFleet(t, 2, false)
		driver := &tidiedDriver{Driver: f.world}
		f.drv = driver
		f.startController()
		defer f.kill()
		f.spec.Images[0].Precache = &spec.Precache{}
		f.apply()
		all := f.spec.Hosts
		f.spec.Hosts = all[1:]
		f.world.Inject(sim.Fault{Kind: sim.Delay, Host: "kvm1", Method: "GetVolume", After: 5 * time.Second, Times: 1})
		release := f.approve()
		time.Sleep(time.Second)
		f.spec.Hosts = all
		f.apply()
		f.must(f.c.AwaitOperations(t.Context(), release))
		if got, n := f.extensionsOn("kvm1"), driver.calls.Load(); got != ".ok .qcow2" || n != 0 {
			t.Errorf("kvm1 has %q, and was tidied %d times", got, n)
		}
		f.apply()
		f.destroy()
		if n := driver.calls.Load(); n != 2 {
			t.Errorf("%d hosts were tidied by a destroy, want 2", n)
		}
	})
}
