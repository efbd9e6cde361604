//go:build lab

package libvirt_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/conformance"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt"
)

// cephHost is a host with the calls that observations make.
type cephHost interface {
	hypervisor.Host
	hypervisor.PoolChecker
	PeekPool(context.Context, hypervisor.Pool) (hypervisor.PoolInfo, error)
	PeekVolumes(context.Context, hypervisor.Pool, hypervisor.Selection) ([]hypervisor.Volume, error)
	ConfirmPool(context.Context, hypervisor.Pool, string) (bool, error)
}

type cephLab struct {
	*labtest.Ceph
	lab   *labtest.Lab
	pool  hypervisor.Pool
	login hypervisor.CephLogin
	opts  libvirt.Options
}

func TestCeph(t *testing.T) {
	tier.Of(t, tier.All)
	lab := shared.Get(t)
	c := cephLab{Ceph: lab.Ceph("driver"), lab: lab}
	c.pool = hypervisor.Pool{Path: c.Path(), Shared: true}
	c.login = hypervisor.CephLogin{Monitors: []string{c.Monitor}, User: c.User, Key: c.Key}
	t.Run("Logins", c.testLogins)
	conformance.RunPools(t, func(t *testing.T) conformance.Fixture {
		f := conformanceFixture(t, lab)(t)
		f.Hosts[0].Ceph, f.Hosts[1].Ceph, f.Pools = c.logins, c.logins, []hypervisor.Pool{c.pool}
		return f
	})
	t.Run("Staging", c.testUpload)
	t.Run("Clones", c.testClones)
	t.Run("Holes", c.testHoles)
	t.Run("SkippedHoles", c.testSkippedHoles)
	t.Run("LargerTarget", c.testLargerTarget)
	t.Run("Scans", c.testScans)
	t.Run("Hang", c.testHang)
}

func (c cephLab) logins(context.Context, string) (hypervisor.CephLogin, error) {
	if c.login.User == "" {
		return c.login, hypervisor.ErrNotFound
	}
	return c.login, nil
}

func (c cephLab) open(t *testing.T, n int) cephHost {
	target := hypervisor.Target{Name: c.lab.Hosts[n].Name, URI: c.lab.Hosts[n].URI, Ceph: c.logins}
	host, err := libvirt.New(c.opts).Open(t.Context(), target)
	must(t, err)
	t.Cleanup(func() { host.Close() })
	return host.(cephHost)
}

func (c cephLab) create(t *testing.T, host cephHost, name, parent string) string {
	t.Helper()
	v, err := host.CreateVolume(t.Context(), c.pool, hypervisor.VolumeSpec{
		Name: name, Format: "raw", Bytes: 16 << 20, BackingPath: parent, BackingFormat: "raw", Unique: true,
	})
	if err != nil {
		t.Error(err)
	}
	return v.Path
}

func (c cephLab) define(t *testing.T, host cephHost, disk string) string {
	def := smallDefinition(t, host)
	def.Disks = []hypervisor.Disk{{Path: disk, Format: "raw", Role: hypervisor.DiskRoot, Shared: true}}
	def.Drives = []hypervisor.Drive{{}}
	must(t, host.DefineDomain(t.Context(), def))
	return def.UUID
}

func (c cephLab) wantFault(t *testing.T, err error, want hypervisor.PoolFault) {
	t.Helper()
	if got, ok := errors.AsType[*hypervisor.PoolError](err); !ok || got.Fault != want ||
		errors.Is(err, hypervisor.ErrUnreachable) || errors.Is(err, hypervisor.ErrNotFound) ||
		strings.Contains(err.Error(), c.login.Key) {
		t.Errorf("got %v, want only: %s", err, want)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func (c cephLab) testLogins(t *testing.T) {
	ctx, host, wrong, moved, none := t.Context(), c.open(t, 0), c, c, c
	address, _, _ := strings.Cut(c.Monitor, ":")
	wrong.login.Key, moved.login.Monitors, none.login.User = c.Key[:20]+"AAAAAAAA"+c.Key[28:], []string{address}, ""
	objects := func() string { return c.lab.Virsh("kvm1", "pool-list --all; secret-list") }
	before := objects()
	must(t, errorOf(host.PeekPool(ctx, c.pool)))
	must(t, errorOf(host.CheckPool(ctx, c.pool)))
	c.wantFault(t, errorOf(host.PeekPool(ctx, hypervisor.Pool{Path: "rbd:missing"})), hypervisor.PoolCephNoPool)
	c.wantFault(t, errorOf(none.open(t, 0).GetVolume(ctx, c.pool, "x")), hypervisor.PoolCephNoLogin)
	if after := objects() + c.Run("rbd", "ls", c.Pool); after != before {
		t.Errorf("looks have changed\n%s\ninto\n%s", before, after)
	}

	wrong.wantFault(t, errorOf(wrong.open(t, 0).EnsurePool(ctx, c.pool)), hypervisor.PoolCephLogin)
	disk := c.create(t, host, "logins", "")
	id := c.define(t, host, disk)
	wrong.wantFault(t, errorOf(wrong.open(t, 0).PeekPool(ctx, c.pool)), hypervisor.PoolCephLogin)
	own := strings.Fields(c.lab.Virsh("kvm1", "pool-list", "--type", "rbd", "--name"))[0]
	c.lab.Virsh("kvm1", "pool-destroy", own)
	must(t, errorOf(none.open(t, 0).GetVolume(ctx, c.pool, "logins")))

	next := moved.open(t, 0)
	must(t, errorOf(next.EnsurePool(ctx, c.pool)))
	must(t, errorOf(next.GetDomain(ctx, id)))
	must(t, next.StartDomain(ctx, id))
	must(t, next.ChangeMedium(ctx, id, hypervisor.Drive{Path: disk}))
	if text := c.lab.Virsh("kvm1", "dumpxml "+id+"; pool-dumpxml "+own); !strings.Contains(text, "error_policy='stop'") ||
		strings.Count(text, "<host name='"+address+"'/>") != 3 {
		t.Errorf("want the new monitor in a disk, a medium and the pool:\n%s", text)
	}
	must(t, next.ChangeMedium(ctx, id, hypervisor.Drive{}))

	// The second host uses a pool of its operator from here on.
	text := strings.Replace(c.lab.Virsh("kvm1", "pool-dumpxml", own), "<name>"+own, "<name>theirs", 1)
	text = strings.Replace(text, "<uuid>"+strings.TrimPrefix(own, "np-"), "<uuid>00000000", 1)
	must(t, os.WriteFile(c.lab.Shared.Outside+"/theirs.xml", []byte(text), 0o644))
	c.lab.Virsh("kvm2", "pool-define", c.lab.Shared.Outside+"/theirs.xml")
	must(t, errorOf(c.open(t, 1).EnsurePool(ctx, c.pool)))
	if got := c.lab.Virsh("kvm2", "pool-list", "--type", "rbd", "--name"); strings.TrimSpace(got) != "theirs" {
		t.Errorf("the active pools are %q", got)
	}
}

// testUpload sends data that has a hole, and ends within a sector.
func (c cephLab) testUpload(t *testing.T) {
	ctx, host, data := t.Context(), c.open(t, 0), make([]byte, 12<<20+100)
	rand.Read(data[:100])
	rand.Read(data[12<<20:])
	must(t, errorOf(host.CreateVolume(ctx, c.pool, hypervisor.VolumeSpec{Name: "uploaded", Format: "raw"})))
	must(t, host.UploadCompared(ctx, c.pool, "uploaded", bytes.NewReader(data), int64(len(data)), nil))
	if got := c.Run("rbd", "export", c.Pool+"/uploaded", "-"); got != string(data)+string(make([]byte, 412)) {
		t.Errorf("Ceph has %d other bytes", len(got))
	}
	if v, err := host.GetVolume(ctx, c.pool, "uploaded"); err != nil || v.Allocated > 8<<20 {
		t.Errorf("its hole is filled: %+v, %v", v, err)
	}
}

func (c cephLab) testClones(t *testing.T) {
	ctx, host := t.Context(), c.open(t, 0)
	image := c.create(t, host, "np-image-a", "")
	var wait sync.WaitGroup
	for _, name := range []string{"clone1", "clone2", "clone3"} {
		wait.Go(func() { c.create(t, host, name, image) })
	}
	wait.Wait()
	if got := c.Run("rbd", "snap", "ls", c.Pool+"/np-image-a"); strings.Count(got, "libvirt-") != 1 {
		t.Errorf("want one snapshot:\n%s", got)
	}
	must(t, host.UploadVolume(ctx, c.pool, path.Base(image), strings.NewReader("changed"), 7, nil))
	late := c.create(t, host, "clone4", image)
	c.create(t, host, "np-thin", image)
	must(t, host.ResizeVolume(ctx, c.pool, "np-thin", 1<<30))
	if got, err := host.MeasureCopy(ctx, c.pool, "np-thin"); err != nil || got == 0 || got > 64<<20 {
		t.Errorf("the copy of a thin clone is said to take %d bytes: %v", got, err)
	}
	must(t, host.DeleteVolume(ctx, c.pool, "np-thin"))
	c.Run("rbd", "snap", "create", c.Pool+"/clone4@theirs")
	must(t, host.CopyVolume(ctx, uuid.NewString(), hypervisor.VolumeCopy{To: hypervisor.Content{Path: late}}, nil))
	c.create(t, host, "clone5", late+"@theirs")
	if !strings.HasPrefix(c.Run("rbd", "export", c.Pool+"/clone5", "-"), "changed") ||
		strings.HasPrefix(c.Run("rbd", "export", c.Pool+"/clone4", "-"), "changed") {
		t.Error("want the changed image in the copy of the snapshot, and none of it in the zeroed clone")
	}
	wantError(t, "delete a disk with a snapshot", host.DeleteVolume(ctx, c.pool, "clone4"), hypervisor.ErrState)
	c.Run("rbd", "snap", "rm", c.Pool+"/clone4@theirs")
	for _, name := range []string{"clone1", "clone2", "clone3", "np-image-a", "clone4", "clone5"} {
		must(t, host.DeleteVolume(ctx, c.pool, name))
	}
	if left := c.Run("rbd", "ls", c.Pool); strings.Contains(left, "clone") {
		t.Errorf("left:\n%s", left)
	}
}

// testHoles copies a running guest's clone, in which QEMU sees no holes. A backup job stores zeros until the driver
// has told it not to, which is before the first report of progress.
func (c cephLab) testHoles(t *testing.T) {
	const size = 512 << 20
	ctx, host := t.Context(), c.open(t, 0)
	disk := c.create(t, host, "holes", c.create(t, host, "np-image-c", ""))
	must(t, host.ResizeVolume(ctx, c.pool, "holes", size))
	c.Run("rbd", "bench", "--io-type=write", "--io-pattern=rand", "--io-total=16K", c.Pool+"/holes")
	id, local := c.define(t, host, disk), c.lab.Hosts[0].Local
	must(t, host.StartDomain(ctx, id))
	for _, pool := range []hypervisor.Pool{c.pool, {Path: local.Inside}} {
		must(t, errorOf(host.EnsurePool(ctx, pool)))
		v, err := host.CreateVolume(ctx, pool,
			hypervisor.VolumeSpec{Name: "np-holes", Format: pool.Type().Traits().Format, Bytes: size})
		must(t, err)
		early := int64(size)
		must(t, errorOf(host.CopyDisk(ctx, id, disk, v.Path, 0, func(p hypervisor.JobProgress) {
			early = min(early, p.BytesDone)
		})))
		if pool == c.pool {
			early = 0
		}
		if v, err = host.GetVolume(ctx, pool, v.Name); err != nil || v.Allocated > early+size/4 {
			t.Errorf("the copy has no holes: %+v, %v", v, err)
		}
		t.Logf("%s takes %d MiB, %d were copied early", v.Path, v.Allocated>>20, early>>20)
	}
	compare := exec.CommandContext(ctx, "qemu-img", "compare",
		local.Outside+"/np-holes", c.Path()+"/np-holes:conf="+c.Conf)
	if out, err := compare.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
	must(t, host.DeleteVolume(ctx, hypervisor.Pool{Path: local.Inside}, "np-holes"))
}

// testSkippedHoles copies a large volume into files, while its guest runs and while it is off. Tables for its holes
// would take 16 MiB.
func (c cephLab) testSkippedHoles(t *testing.T) {
	const size = 128 << 30
	ctx, host, local := t.Context(), c.open(t, 0), c.lab.Hosts[0].Local
	disk, pool := c.create(t, host, "large", ""), hypervisor.Pool{Path: local.Inside}
	must(t, host.ResizeVolume(ctx, c.pool, "large", size))
	must(t, errorOf(host.EnsurePool(ctx, pool)))
	id := c.define(t, host, disk)
	must(t, host.StartDomain(ctx, id))
	c.lab.Virsh("kvm1", "qemu-monitor-command", id, "--hmp", // Ceph's cache in QEMU may still have this.
		`qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend "write -P 1 100G 3M"`)
	copyAndCheck := func(what string, copyTo func(file string) error) {
		v, err := createTemporary(t, host, pool, hypervisor.VolumeSpec{Format: "qcow2", Bytes: size})
		must(t, err)
		must(t, copyTo(v.Path))
		c.lab.Exec("kvm1", "qemu-io", "-r", "-c", "read -P 1 100G 3M", "-c", "read -P 0 102403M 5M", v.Path)
		if v, err = host.GetVolume(ctx, pool, v.Name); err != nil || v.FileBytes > 8<<20 {
			t.Errorf("%s has %d bytes: %v", what, v.FileBytes, err)
		}
	}
	copyAndCheck("a running guest's copy", func(file string) error {
		return errorOf(host.CopyDisk(ctx, id, disk, file, 0, nil))
	})
	must(t, host.DestroyDomain(ctx, id))
	copyAndCheck("a conversion", func(file string) error {
		return host.CopyVolume(ctx, id, hypervisor.VolumeCopy{
			From: hypervisor.Content{Path: disk, Format: "raw"}, To: hypervisor.Content{Path: file, Format: "qcow2"},
			Bytes: size,
		}, nil)
	})
}

// testLargerTarget moves a disk into a larger volume, as a logical one often is.
func (c cephLab) testLargerTarget(t *testing.T) {
	ctx, host := t.Context(), c.open(t, 0)
	m := hypervisor.Mirror{From: c.create(t, host, "smaller", ""), To: c.create(t, host, "np-larger", ""), Format: "raw"}
	must(t, host.ResizeVolume(ctx, c.pool, "np-larger", 20<<20))
	id := c.define(t, host, m.From)
	must(t, host.StartDomain(ctx, id))
	must(t, host.MirrorDisk(ctx, id, m, nil))
	must(t, host.PivotDisk(ctx, id, m))
	must(t, host.RepointDisks(ctx, id, []hypervisor.DiskRename{hypervisor.DiskRename(m)}))
	if text := c.lab.Virsh("kvm1", "dumpxml --inactive "+id); strings.Contains(text, "<slice") ||
		!strings.Contains(text, "np-larger") {
		t.Errorf("want the whole of the new volume at the next start:\n%s", text)
	}
}

// testScans recognises a scan by a volume that only the other host knows.
func (c cephLab) testScans(t *testing.T) {
	ctx, host := t.Context(), c.open(t, 0)
	image := c.create(t, host, "np-image-b", "")
	for n := range 24 {
		c.create(t, host, fmt.Sprint("filler", n), "")
	}
	eventually(t, "Ceph reports its size", func() bool {
		info, _ := host.PeekPool(ctx, c.pool)
		return info.Capacity > 0
	})
	c.create(t, c.open(t, 1), "unseen", "")
	host = c.open(t, 0)
	must(t, errorOf(host.PeekPool(ctx, c.pool)))
	must(t, errorOf(host.EnsurePool(ctx, c.pool)))
	c.create(t, host, "root", image)
	wantError(t, "read a missing volume", errorOf(host.GetVolume(ctx, c.pool, "missing")), hypervisor.ErrNotFound)
	if all, err := host.PeekVolumes(ctx, c.pool, hypervisor.NamesOnly); err != nil || all[len(all)-1].Name == "unseen" {
		t.Errorf("the pool was scanned: %v", err)
	}
	must(t, errorOf(host.GetVolume(ctx, c.pool, "unseen")))
}

// testHang leaves more calls waiting for Ceph than one connection can have.
func (c cephLab) testHang(t *testing.T) {
	c.opts.CallTimeout = 16 * time.Second
	ctx, host := t.Context(), c.open(t, 0)
	local, disk := hypervisor.Pool{Path: c.lab.Hosts[0].Local.Inside}, c.create(t, host, "hanging", "")
	must(t, errorOf(host.EnsurePool(ctx, local)))
	running, stopped := c.define(t, host, disk), c.define(t, host, disk)
	must(t, host.StartDomain(ctx, running))
	c.Hang()
	resume := sync.OnceFunc(c.Resume)
	defer resume()
	short, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	var wait sync.WaitGroup
	for range 25 {
		wait.Go(func() { c.wantFault(t, errorOf(host.GetVolume(short, c.pool, "hanging")), hypervisor.PoolCephSilent) })
	}
	wait.Go(func() {
		if use, err := host.GuestUse(ctx); err != nil || use[running].Run == 0 {
			t.Errorf("use: %v, %v", use, err)
		}
	})
	err := host.StartDomain(short, stopped)
	c.wantFault(t, err, hypervisor.PoolCephSilent)
	if !errors.Is(err, hypervisor.ErrUnknown) || errors.Is(err, hypervisor.ErrRefused) {
		t.Errorf("a start that hangs may still happen: %v", err)
	}
	wait.Wait()
	soon, cancel := context.WithTimeout(ctx, 20*time.Second) // before libvirt gives up on Ceph
	defer cancel()
	must(t, errorOf(host.ListDomains(hypervisor.WithMaxAge(soon, time.Minute))))
	must(t, errorOf(host.PeekPool(soon, local)))
	c.wantFault(t, errorOf(host.ConfirmPool(ctx, c.pool, "")), hypervisor.PoolCephSilent)
	resume()
	eventually(t, "the pool works again", func() bool { return errorOf(host.GetVolume(ctx, c.pool, "hanging")) == nil })
}
