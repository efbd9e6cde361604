package conformance

import (
	"bytes"
	"context"
	"errors"
	"path"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// migrateRequest returns a request that moves a guest to host b with the next generation.
func (s *suite) migrateRequest(t *testing.T, def hypervisor.Definition) hypervisor.MigrateRequest {
	t.Helper()
	route, known := s.routes[s.Hosts[1].URI]
	if !known {
		var err error
		route, err = s.a.FindRoute(t.Context(), hypervisor.RouteRequest{Dest: s.Hosts[1]})
		must(t, err)
		s.routes[s.Hosts[1].URI] = route
	}
	stamp := def.Stamp
	stamp.Generation++
	stamp.Record = "line one\nline two"
	return hypervisor.MigrateRequest{Dest: s.Hosts[1], Address: route.Address, Stamp: stamp}
}

// wantMoved checks that a guest is on host b as it was on a, and only there.
func (s *suite) wantMoved(t *testing.T, id string, power hypervisor.Power, stamp hypervisor.Stamp) {
	t.Helper()
	_, err := s.a.GetDomain(t.Context(), id)
	wantErr(t, "read it at the source", err, hypervisor.ErrNotFound)
	domain := s.wantPower(t, s.b, id, power)
	if !domain.Persistent || domain.Autostart {
		t.Errorf("at the destination: persistent %t, autostart %t", domain.Persistent, domain.Autostart)
	}
	if diff := cmp.Diff(&stamp, domain.Stamp); diff != "" {
		t.Errorf("stamp at the destination (-want +got):\n%s", diff)
	}
}

func testMigrateShared(t *testing.T, s *suite) {
	ctx := t.Context()
	root := s.createVolume(t, s.a, s.SharedPool,
		hypervisor.VolumeSpec{Name: volumeName("root.qcow2"), Format: "qcow2", Bytes: mib})
	def := s.newDefinition(t, hypervisor.Disk{
		Path: root.Path, Format: "qcow2", Role: hypervisor.DiskRoot, Shared: true,
	})
	if s.Bridge != "" {
		def.NICs = []hypervisor.NIC{{MAC: "02:4e:50:00:00:02", Kind: hypervisor.NetworkBridge, Source: s.Bridge}}
	}
	must(t, s.a.DefineDomain(ctx, def))
	wantErr(t, "migrate what is off", s.a.Migrate(ctx, def.UUID, s.migrateRequest(t, def), nil), hypervisor.ErrState)
	must(t, s.a.StartDomain(ctx, def.UUID))
	wantErr(t, "abort nothing", s.a.AbortMigration(ctx, def.UUID), hypervisor.ErrState)
	_, err := s.a.GetJob(ctx, def.UUID)
	wantErr(t, "job of a guest without one", err, hypervisor.ErrNotFound)

	req := s.migrateRequest(t, def)
	req.SharedStorage, req.MaxDowntimeMs, req.NICs = true, 500, def.NICs
	must(t, s.a.Migrate(ctx, def.UUID, req, func(hypervisor.JobProgress) {}))
	s.wantMoved(t, def.UUID, hypervisor.PowerRunning, req.Stamp)
	must(t, s.b.DestroyDomain(ctx, def.UUID))
	s.wantMoved(t, def.UUID, hypervisor.PowerOff, req.Stamp) // the definition has the stamp too
	wantErr(t, "late start at the source", s.a.StartDomain(ctx, def.UUID), hypervisor.ErrNotFound)
	wantErr(t, "migrate what isn't there", s.a.Migrate(ctx, uuid.NewString(), req, nil), hypervisor.ErrNotFound)
}

// startLocalGuest starts a guest with data on a local disk, and creates an empty volume of the same name on host b.
func (s *suite) startLocalGuest(t *testing.T, size int) (hypervisor.Definition, hypervisor.Volume, []byte) {
	t.Helper()
	data := randomBytes(size)
	spec := hypervisor.VolumeSpec{Name: volumeName("root.raw"), Format: "raw", Bytes: int64(size)}
	root := s.createVolume(t, s.a, s.LocalPool, spec)
	must(t, s.a.UploadVolume(t.Context(), s.LocalPool, spec.Name, bytes.NewReader(data), int64(size), nil))
	s.createVolume(t, s.b, s.LocalPool, spec)
	def := s.startGuest(t, hypervisor.Disk{Path: root.Path, Format: "raw", Role: hypervisor.DiskRoot})
	return def, root, data
}

func testMigrateCopy(t *testing.T, s *suite) {
	t.Run("Raw", s.checkCopyRaw)
	t.Run("OverlayAndConfig", s.checkCopyOverlay)
	t.Run("LargeAndBackedUp", s.checkCopyLarge)
	t.Run("Renamed", s.checkCopyRenamed)
	t.Run("RenamedAway", s.checkLateCopy)
}

// checkCopyLarge moves an empty disk that would take hours if its holes counted, and whose mark would never fit into
// the downtime.
func (s *suite) checkCopyLarge(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	spec := hypervisor.VolumeSpec{Name: volumeName("root.qcow2"), Format: "qcow2", Bytes: 64 << 30}
	root := s.createVolume(t, s.a, s.LocalPool, spec)
	s.createVolume(t, s.b, s.LocalPool, spec)
	def := s.startGuest(t, hypervisor.Disk{Path: root.Path, Format: "qcow2", Role: hypervisor.DiskRoot})
	if s.hasBackupJobs(t) {
		spec.Name = volumeName("backup.qcow2")
		disks := []hypervisor.DiskCopy{{Path: root.Path, To: s.createVolume(t, s.a, s.LocalPool, spec).Path}}
		_, err := s.a.BackUpDisks(ctx, hypervisor.OfDomain(def.UUID), disks, hypervisor.MarkPrefix+"a", nil)
		must(t, err)
	}
	req := s.migrateRequest(t, def)
	req.CopyDisks, req.Flatten, req.BandwidthMiBps, req.MaxDowntimeMs = []string{root.Path}, true, 2, 300
	must(t, s.a.Migrate(ctx, def.UUID, req, nil))
	s.wantMoved(t, def.UUID, hypervisor.PowerRunning, req.Stamp)
}

func (s *suite) checkCopyRaw(t *testing.T) {
	ctx := t.Context()
	def, root, data := s.startLocalGuest(t, 4*mib)
	req := s.migrateRequest(t, def)
	req.CopyDisks, req.SynchronousWrites = []string{root.Path}, true
	err := s.a.Migrate(ctx, def.UUID, req, nil)
	if errors.Is(err, hypervisor.ErrUnsupported) {
		req.SynchronousWrites = false
		err = s.a.Migrate(ctx, def.UUID, req, nil)
	}
	must(t, err)
	s.wantMoved(t, def.UUID, hypervisor.PowerRunning, req.Stamp)
	must(t, s.b.DestroyDomain(ctx, def.UUID))
	var there bytes.Buffer
	must(t, s.b.DownloadVolume(ctx, s.LocalPool, root.Name, &there, nil))
	if !bytes.Equal(there.Bytes(), data) {
		t.Error("the disk at the destination isn't the source's")
	}
}

// checkCopyOverlay checks that an overlay is copied into an empty one with the same backing file. The config drive
// isn't copied, so it is created in advance.
func (s *suite) checkCopyOverlay(t *testing.T) {
	ctx := t.Context()
	base := hypervisor.VolumeSpec{Name: volumeName("base.qcow2"), Format: "qcow2", Bytes: mib}
	config := hypervisor.VolumeSpec{Name: volumeName("config.iso"), Format: "raw", Bytes: mib}
	overlay := hypervisor.VolumeSpec{
		Name: volumeName("root.qcow2"), Format: "qcow2", Bytes: 8 * mib, BackingFormat: "qcow2",
	}
	var disks []hypervisor.Disk
	for _, host := range []hypervisor.Host{s.a, s.b} {
		overlay.BackingPath = s.createVolume(t, host, s.LocalPool, base).Path
		disks = []hypervisor.Disk{
			{Path: s.createVolume(t, host, s.LocalPool, overlay).Path, Format: "qcow2", Role: hypervisor.DiskRoot},
			{Path: s.createVolume(t, host, s.LocalPool, config).Path, Format: "raw", Role: hypervisor.DiskConfig,
				ReadOnly: true},
		}
	}
	def := s.startGuest(t, disks...)
	req := s.migrateRequest(t, def)
	req.CopyDisks = []string{disks[0].Path}
	must(t, s.a.Migrate(ctx, def.UUID, req, nil))
	s.wantMoved(t, def.UUID, hypervisor.PowerRunning, req.Stamp)
	copied, err := s.b.GetVolume(ctx, s.LocalPool, overlay.Name)
	must(t, err)
	if copied.BackingPath != overlay.BackingPath {
		t.Errorf("the copy lies on %q, not on its base", copied.BackingPath)
	}
}

// prepareRenamingMove starts a guest with an overlay and a config drive on host a. It returns a request that moves the
// guest into files on host b that have other names and another backing file.
func (s *suite) prepareRenamingMove(t *testing.T) (hypervisor.Definition, hypervisor.MigrateRequest) {
	t.Helper()
	createDisks := func(host hypervisor.Host) (disks []hypervisor.Disk) {
		base := hypervisor.VolumeSpec{Name: volumeName("base.qcow2"), Format: "qcow2", Bytes: mib}
		overlay := hypervisor.VolumeSpec{
			Name: volumeName("root.qcow2"), Format: "qcow2", Bytes: 8 * mib,
			BackingPath: s.createVolume(t, host, s.LocalPool, base).Path, BackingFormat: "qcow2",
		}
		config := hypervisor.VolumeSpec{Name: volumeName("config.iso"), Format: "raw", Bytes: mib}
		return []hypervisor.Disk{
			{Path: s.createVolume(t, host, s.LocalPool, overlay).Path, Format: "qcow2", Role: hypervisor.DiskRoot},
			{Path: s.createVolume(t, host, s.LocalPool, config).Path, Format: "raw", Role: hypervisor.DiskConfig,
				ReadOnly: true},
		}
	}
	here, there := createDisks(s.a), createDisks(s.b)
	def := s.startGuest(t, here...)
	req := s.migrateRequest(t, def)
	req.CopyDisks = []string{here[0].Path}
	for i := range here {
		req.Renames = append(req.Renames, hypervisor.DiskRename{From: here[i].Path, To: there[i].Path})
	}
	return def, req
}

// checkCopyRenamed checks that the migrated guest uses the renamed files, even after a restart, and that the source's
// files remain.
func (s *suite) checkCopyRenamed(t *testing.T) {
	ctx := t.Context()
	def, req := s.prepareRenamingMove(t)
	must(t, s.a.Migrate(ctx, def.UUID, req, nil))
	s.wantMoved(t, def.UUID, hypervisor.PowerRunning, req.Stamp)
	files := []string{req.Renames[0].To, req.Renames[1].To}
	for _, power := range []hypervisor.Power{hypervisor.PowerRunning, hypervisor.PowerOff, hypervisor.PowerRunning} {
		switch domain := s.wantPower(t, s.b, def.UUID, power); {
		case !cmp.Equal(domain.Disks, files):
			t.Errorf("when %s it has %v, want %v", power, domain.Disks, files)
		case power == hypervisor.PowerRunning:
			must(t, s.b.DestroyDomain(ctx, def.UUID))
		default:
			must(t, s.b.StartDomain(ctx, def.UUID))
		}
	}
	for _, rename := range req.Renames {
		_, err := s.a.GetVolume(ctx, s.LocalPool, path.Base(rename.From))
		must(t, err)
		_, err = s.b.GetVolume(ctx, s.LocalPool, path.Base(rename.From))
		wantErr(t, "the source's name at the destination", err, hypervisor.ErrNotFound)
	}
}

// checkLateCopy checks that a migration is refused, and creates no file, if any of its destination files is missing. A
// delayed call therefore can't revive an abandoned move.
func (s *suite) checkLateCopy(t *testing.T) {
	ctx := t.Context()
	def, req := s.prepareRenamingMove(t)
	for i := len(req.Renames) - 1; i >= 0; i-- { // the config drive first
		gone := path.Base(req.Renames[i].To)
		must(t, s.b.DeleteVolume(ctx, s.LocalPool, gone))
		wantErr(t, "migrate without "+gone, s.a.Migrate(ctx, def.UUID, req, nil), hypervisor.ErrRefused)
		s.wantPower(t, s.a, def.UUID, hypervisor.PowerRunning)
		_, err := s.b.GetVolume(ctx, s.LocalPool, gone)
		wantErr(t, "a file that nobody made", err, hypervisor.ErrNotFound)
		_, err = s.b.GetDomain(ctx, def.UUID)
		wantErr(t, "the destination of a refused migration", err, hypervisor.ErrNotFound)
	}
}

func testMigratePaused(t *testing.T, s *suite) {
	ctx := t.Context()
	def := s.startGuest(t)
	must(t, s.a.PauseDomain(ctx, def.UUID))
	req := s.migrateRequest(t, def)
	must(t, s.a.Migrate(ctx, def.UUID, req, nil))
	s.wantMoved(t, def.UUID, hypervisor.PowerPaused, req.Stamp)
	must(t, s.b.ResumeDomain(ctx, def.UUID))
	s.wantPower(t, s.b, def.UUID, hypervisor.PowerRunning)
}

// startMigration starts a migration and returns once it reports progress.
func (s *suite) startMigration(t *testing.T, def hypervisor.Definition, req hypervisor.MigrateRequest) <-chan error {
	t.Helper()
	progress := make(chan hypervisor.JobProgress, 1000)
	done := make(chan error, 1)
	go func() {
		done <- s.a.Migrate(t.Context(), def.UUID, req, func(job hypervisor.JobProgress) {
			select {
			case progress <- job:
			default:
			}
		})
	}()
	select {
	case <-progress:
	case err := <-done:
		t.Fatalf("it was through before the first progress: %v", err)
	case <-time.After(waitTimeout):
		t.Fatal("no progress")
	}
	return done
}

// testMigrateHurried checks that a guest that was paused to finish its migration runs again afterwards: at the
// destination, or at the source if the migration is aborted.
func testMigrateHurried(t *testing.T, s *suite) {
	ctx := t.Context()
	def, root, _ := s.startLocalGuest(t, 2*mib)
	wantErr(t, "hurry nothing", s.a.HurryMigration(ctx, def.UUID, hypervisor.HurryPause), hypervisor.ErrState)
	req := s.migrateRequest(t, def)
	req.CopyDisks, req.BandwidthMiBps, req.NoAutoConverge = []string{root.Path}, 1, true
	done := s.startMigration(t, def, req)
	wantErr(t, "post-copy that wasn't asked for", s.a.HurryMigration(ctx, def.UUID, hypervisor.HurryPostCopy),
		hypervisor.ErrState)
	s.hurryMigration(t, def.UUID)
	if s.a.AbortMigration(ctx, def.UUID) == nil { // otherwise the migration has already finished
		wantErr(t, "aborted migration", <-done, hypervisor.ErrAborted)
		s.wantPower(t, s.a, def.UUID, hypervisor.PowerRunning)
		eventually(t, "destination clean after the abort", func() bool {
			_, err := s.b.GetDomain(ctx, def.UUID)
			return err != nil
		})
		done = s.startMigration(t, def, req)
		s.hurryMigration(t, def.UUID)
	}
	must(t, <-done)
	s.wantMoved(t, def.UUID, hypervisor.PowerRunning, req.Stamp)
}

// hurryMigration retries HurryMigration until the migration has begun to copy memory.
func (s *suite) hurryMigration(t *testing.T, id string) {
	t.Helper()
	eventually(t, "the migration is hurried", func() bool {
		err := s.a.HurryMigration(t.Context(), id, hypervisor.HurryPause)
		if err != nil {
			wantErr(t, "hurry it", err, hypervisor.ErrState)
		}
		return err == nil
	})
}

func testMigrateAbort(t *testing.T, s *suite) {
	ctx := t.Context()
	def, root, _ := s.startLocalGuest(t, 64*mib)
	req := s.migrateRequest(t, def)
	req.CopyDisks, req.BandwidthMiBps = []string{root.Path}, 1
	done := s.startMigration(t, def, req)
	if domain := s.wantPower(t, s.a, def.UUID, hypervisor.PowerRunning); !domain.Migrating {
		t.Error("the source isn't marked as migrating")
	}
	if there, err := s.b.GetDomain(ctx, def.UUID); err == nil && there.Power != hypervisor.PowerIncoming {
		t.Errorf("the destination is %s, want incoming", there.Power)
	}
	_, err := s.a.GetJob(ctx, def.UUID)
	must(t, err)
	_, err = s.b.GuestUse(ctx) // An incoming migration holds its domain's job throughout.
	must(t, err)
	if all, err := s.a.GuestUse(ctx); err != nil || all[def.UUID].MemoryMiB == 0 {
		t.Errorf("use during a migration: %+v, %v", all, err)
	}
	wantErr(t, "undefine what is being migrated", s.a.UndefineDomain(ctx, def.UUID), hypervisor.ErrState)
	must(t, s.a.AbortMigration(ctx, def.UUID))
	wantErr(t, "aborted migration", <-done, hypervisor.ErrAborted)
	if domain := s.wantPower(t, s.a, def.UUID, hypervisor.PowerRunning); domain.Migrating ||
		domain.Stamp.Generation != def.Stamp.Generation {
		t.Errorf("after the abort: %+v", domain)
	}
	eventually(t, "destination clean after the abort", func() bool {
		_, err := s.b.GetDomain(ctx, def.UUID)
		return err != nil
	})
}

func testMigrateRefused(t *testing.T, s *suite) {
	ctx := t.Context()
	def := s.startGuest(t)
	req := s.migrateRequest(t, def)
	req.CopyDisks = []string{"/no/such/disk.qcow2"}
	wantErr(t, "copy a disk it doesn't have", s.a.Migrate(ctx, def.UUID, req, nil), hypervisor.ErrRefused)
	req = s.migrateRequest(t, def)
	req.NICs = []hypervisor.NIC{{MAC: "02:00:00:00:00:99", Kind: hypervisor.NetworkBridge, Source: "br0"}}
	wantErr(t, "plug in a NIC it doesn't have", s.a.Migrate(ctx, def.UUID, req, nil), hypervisor.ErrRefused)
	req = s.migrateRequest(t, def)
	req.Renames = []hypervisor.DiskRename{{From: "/no/such/disk.qcow2", To: "/no/such/other.qcow2"}}
	wantErr(t, "rename a disk it doesn't have", s.a.Migrate(ctx, def.UUID, req, nil), hypervisor.ErrRefused)
	req = s.migrateRequest(t, def)
	req.Dest = s.Unreachable
	wantErr(t, "migrate to nobody", s.a.Migrate(ctx, def.UUID, req, nil), hypervisor.ErrRefused)
	s.wantPower(t, s.a, def.UUID, hypervisor.PowerRunning)
	if domain := s.wantPower(t, s.a, def.UUID,
		hypervisor.PowerRunning); domain.Stamp.Generation != def.Stamp.Generation {
		t.Error("a refused migration changed the stamp")
	}
}
