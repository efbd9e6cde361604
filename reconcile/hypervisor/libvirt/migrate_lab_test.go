//go:build lab

package libvirt_test

import (
	"bytes"
	"context"
	"regexp"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// slowMigration begins a migration from a to b that takes a while, driven by another connection, and returns when it is
// under way.
func slowMigration(t *testing.T, lab *labtest.Lab, a, b, driver hypervisor.Host) (hypervisor.Definition, <-chan error) {
	t.Helper()
	ctx := t.Context()
	pool := hypervisor.Pool{Path: lab.Hosts[0].Local.Inside + "/slow"}
	const size = 48 << 20
	def := smallDefinition(t, a)
	spec := hypervisor.VolumeSpec{Name: def.Name + ".raw", Format: "raw", Bytes: size}
	for _, host := range []hypervisor.Host{a, b} {
		_, err := host.EnsurePool(ctx, pool)
		must(t, err)
		_, err = host.CreateVolume(ctx, pool, spec)
		must(t, err)
	}
	must(t, a.UploadVolume(ctx, pool, spec.Name, bytes.NewReader(bytes.Repeat([]byte("novaplan"), size/8)), size, nil))
	def.Disks = []hypervisor.Disk{{Path: pool.Path + "/" + spec.Name, Format: "raw", Role: hypervisor.DiskRoot}}
	must(t, a.DefineDomain(ctx, def))
	must(t, a.StartDomain(ctx, def.UUID))
	t.Cleanup(func() {
		_ = b.DestroyDomain(context.WithoutCancel(ctx), def.UUID)
		_ = b.UndefineDomain(context.WithoutCancel(ctx), def.UUID)
	})
	req := hypervisor.MigrateRequest{
		Dest:  hypervisor.Target{Name: "kvm2", URI: lab.Hosts[1].URI},
		Stamp: def.Stamp, CopyDisks: []string{def.Disks[0].Path}, BandwidthMiBps: 4,
	}
	req.Stamp.Generation++
	moving := make(chan struct{}, 1)
	done := make(chan error, 1)
	go func() {
		done <- driver.Migrate(ctx, def.UUID, req, func(hypervisor.JobProgress) {
			select {
			case moving <- struct{}{}:
			default:
			}
		})
	}()
	select {
	case <-moving:
	case err := <-done:
		t.Fatalf("the migration ended at once: %v", err)
	}
	return def, done
}

// wantRunningOnlyAt waits until a guest runs on one host and isn't known to the other.
func wantRunningOnlyAt(t *testing.T, id string, here, gone hypervisor.Host) {
	t.Helper()
	eventually(t, "the guest on one host only", func() bool {
		domain, err := here.GetDomain(t.Context(), id)
		if err != nil || domain.Power != hypervisor.PowerRunning || domain.Migrating {
			return false
		}
		_, err = gone.GetDomain(t.Context(), id)
		return err != nil
	})
}

// TestMigrationOutlivesItsController: when the one who asked is gone, the hosts finish between themselves.
func TestMigrationOutlivesItsController(t *testing.T) {
	tier.Of(t, tier.All)
	lab := shared.Get(t)
	a, b := openHost(t, "kvm1", lab.Hosts[0].UnixURI()), openHost(t, "kvm2", lab.Hosts[1].UnixURI())
	controller := openHost(t, "kvm1", lab.Hosts[0].URI)
	def, done := slowMigration(t, lab, a, b, controller)
	must(t, controller.Close())
	wantError(t, "migration of a controller that goes", <-done, hypervisor.ErrUnknown)
	wantRunningOnlyAt(t, def.UUID, b, a)
	domain, err := b.GetDomain(t.Context(), def.UUID)
	must(t, err)
	if domain.Stamp == nil || domain.Stamp.Generation != def.Stamp.Generation+1 || !domain.Persistent {
		t.Errorf("at the destination: %+v", domain)
	}
}

// TestMigrationWhoseSourceCrashes is unknown, and the guest stays where it was.
func TestMigrationWhoseSourceCrashes(t *testing.T) {
	tier.Of(t, tier.All)
	lab := shared.Get(t)
	a, b := openHost(t, "kvm1", lab.Hosts[0].UnixURI()), openHost(t, "kvm2", lab.Hosts[1].UnixURI())
	def, done := slowMigration(t, lab, a, b, a)
	lab.CrashLibvirtd("kvm1")
	wantError(t, "migration whose source crashes", <-done, hypervisor.ErrUnknown)
	lab.StartLibvirtd("kvm1")
	wantRunningOnlyAt(t, def.UUID, a, b)
}

// TestMigrationWhoseDestinationCrashes is refused: the guest is seen where it was.
func TestMigrationWhoseDestinationCrashes(t *testing.T) {
	tier.Of(t, tier.All)
	lab := shared.Get(t)
	a, b := openHost(t, "kvm1", lab.Hosts[0].UnixURI()), openHost(t, "kvm2", lab.Hosts[1].UnixURI())
	def, done := slowMigration(t, lab, a, b, a)
	lab.CrashLibvirtd("kvm2")
	wantError(t, "migration whose destination crashes", <-done, hypervisor.ErrRefused)
	lab.StartLibvirtd("kvm2")
	wantRunningOnlyAt(t, def.UUID, a, b)
}

// TestGuestSurvivesAfterMigratingPaused covers the calls that abort a QEMU whose disks are still inactive, and
// those that are made without activating them.
func TestGuestSurvivesAfterMigratingPaused(t *testing.T) {
	tier.Of(t, tier.All)
	lab, ctx := shared.Get(t), t.Context()
	a, b := openHost(t, "kvm1", lab.Hosts[0].UnixURI()), openHost(t, "kvm2", lab.Hosts[1].UnixURI())
	def, pool := smallDefinition(t, b), hypervisor.Pool{Path: lab.Shared.Inside, Shared: true}
	_, err := a.EnsurePool(ctx, pool)
	must(t, err)
	disk, err := a.CreateVolume(ctx, pool, hypervisor.VolumeSpec{Name: def.Name, Format: "qcow2", Bytes: 1 << 20})
	must(t, err)
	def.Disks = []hypervisor.Disk{{Path: disk.Path, Format: "qcow2", Role: hypervisor.DiskRoot, Shared: true}}
	must(t, a.DefineDomain(ctx, def))
	must(t, a.StartDomain(ctx, def.UUID))
	must(t, a.PauseDomain(ctx, def.UUID))
	to := func(i int) hypervisor.MigrateRequest {
		return hypervisor.MigrateRequest{Dest: hypervisor.Target{URI: lab.Hosts[i].URI}, SharedStorage: true}
	}
	must(t, a.Migrate(ctx, def.UUID, to(1), nil))
	must(t, b.Migrate(ctx, def.UUID, to(0), nil))
	blank := hypervisor.VolumeSpec{Format: "qcow2", Bytes: 1 << 20}
	target, err := createTemporary(t, a, pool, blank)
	must(t, err)
	_, err = a.CopyDisk(ctx, def.UUID, disk.Path, target.Path, 0, nil)
	must(t, err)
	data, err := createTemporary(t, a, pool, blank)
	must(t, err)
	must(t, a.AttachDisk(ctx, def.UUID, hypervisor.Disk{
		Path: data.Path, Format: "qcow2", Role: hypervisor.DiskVolume, Slot: 4, Serial: "data", Shared: true,
	}))
	must(t, a.ResizeDisk(ctx, def.UUID, disk.Path, 2<<20))
	must(t, a.Migrate(ctx, def.UUID, to(1), nil))
	if domain, err := b.GetDomain(ctx, def.UUID); err != nil || domain.Power != hypervisor.PowerPaused {
		t.Errorf("got %+v, %v", domain, err)
	}
	must(t, b.SaveDomain(ctx, def.UUID))
}

// countingDisk returns a disk whose boot sector keeps incrementing a counter in each of 128 pages, and compares them
// with a register. It prints lines of "k" while all writes were kept, and of "l" once one was lost. It never flushes
// its TLB, so a QEMU that can lose writes does so in every migration of several rounds.
func countingDisk() []byte {
	disk := make([]byte, 1<<20)
	copy(disk, []byte{
		0xfa,       // cli
		0x31, 0xff, // xor di, di
		0x31, 0xf6, // xor si, si
		0xba, 0xf8, 0x03, // mov dx, 0x3f8 (the serial port)
		0xb1, 'k', // mov cl, 'k'
		0xbb, 0x00, 0x10, // round: mov bx, 0x1000
		0x8e, 0xdb, // page: mov ds, bx
		0x39, 0x35, // cmp [di], si
		0x74, 0x02, // je kept
		0xb1, 'l', // mov cl, 'l'
		0xff, 0x05, // kept: inc word [di]
		0xfe, 0xc7, // inc bh
		0x80, 0xff, 0x90, // cmp bh, 0x90
		0x75, 0xef, // jne page
		0x46,                   // inc si
		0xf7, 0xc6, 0xff, 0x0f, // test si, 0xfff
		0x75, 0xe5, // jnz round
		0x88, 0xc8, 0xee, // mov al, cl; out dx, al
		0xb0, '\n', 0xee, // mov al, '\n'; out dx, al
		0xeb, 0xdd, // jmp round
	})
	copy(disk[510:], []byte{0x55, 0xaa})
	return disk
}

// TestEmulatedGuestKeepsItsWrites migrates a guest that writes more than can be copied within QEMU's default downtime.
func TestEmulatedGuestKeepsItsWrites(t *testing.T) {
	tier.Of(t, tier.All)
	lab := shared.Get(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	a, b := openHost(t, "kvm1", lab.Hosts[0].UnixURI()), openHost(t, "kvm2", lab.Hosts[1].UnixURI())
	pool, data := hypervisor.Pool{Path: lab.Shared.Inside, Shared: true}, countingDisk()
	_, err := a.EnsurePool(ctx, pool)
	must(t, err)
	def := smallDefinition(t, b)
	disk, err := a.CreateVolume(ctx, pool, hypervisor.VolumeSpec{Name: def.Name, Format: "raw", Bytes: 1 << 20})
	must(t, err)
	must(t, a.UploadVolume(ctx, pool, def.Name, bytes.NewReader(data), int64(len(data)), nil))
	def.Disks = []hypervisor.Disk{{Path: disk.Path, Format: "raw", Role: hypervisor.DiskRoot, Shared: true}}
	must(t, a.DefineDomain(ctx, def))
	t.Cleanup(func() { _ = a.DestroyDomain(context.WithoutCancel(ctx), def.UUID) })
	must(t, a.StartDomain(ctx, def.UUID))
	wantKept := func(host string) {
		t.Helper()
		log := lab.Serial(host, def.Name)
		for range 2 { // The first line may have been decided on the other host.
			if line, err := log.WaitLine(ctx, regexp.MustCompile(`^[kl]$`)); err != nil || line != "k" {
				t.Fatalf("the guest says %q on %s: %v", line, host, err)
			}
		}
	}
	wantKept("kvm1")
	must(t, a.Migrate(ctx, def.UUID, hypervisor.MigrateRequest{
		Dest: hypervisor.Target{URI: lab.Hosts[1].URI}, SharedStorage: true, BandwidthMiBps: 1,
	}, nil))
	wantKept("kvm2")
}
