package conformance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Fixture is the environment that a driver's test provides. The suite removes everything that it creates.
type Fixture struct {
	Driver hypervisor.Driver
	// Hosts are two hosts that can migrate to each other.
	Hosts [2]hypervisor.Target
	// DisplayHosts returns the same hosts over a transport that reaches displays. It is nil if that of Hosts does.
	DisplayHosts func() [2]hypervisor.Target
	// Unreachable is a target at which nothing answers.
	Unreachable hypervisor.Target

	SharedPool  hypervisor.Pool   // visible to both hosts
	LocalPool   hypervisor.Pool   // each host has its own at that path
	MissingPool hypervisor.Pool   // shared, and its directory doesn't exist
	Pools       []hypervisor.Pool // of any type, for the group Pools; both hosts see those that are Shared
	Bridge      string            // a bridge that both hosts have; "" skips NICs

	VirtType string // of the guests
	Arch     string

	// Compare fails the test if the guest-visible contents of two qcow2 files on the first host differ. It is nil if
	// the driver's disks have no readable content.
	Compare func(t *testing.T, a, b string)
	// MarkContent changes the bytes of a raw disk so that the driver sees data in two of its clusters. It is nil if
	// any bytes will do.
	MarkContent func(content []byte)
	// StopPool deactivates the first host's local pool at path. If it is nil, inactive pools aren't tested.
	StopPool func(t *testing.T, path string)
}

// Run runs the suite, or only the named groups. open is called once for each group of checks.
func Run(t *testing.T, open func(t *testing.T) Fixture, only ...string) {
	groups := []struct {
		name string
		run  func(*testing.T, *suite)
	}{
		{"Facts", testFacts},
		{"Load", testLoad},
		{"BootMark", testBootMark},
		{"Unreachable", testUnreachable},
		{"Storage", testStorage},
		{"Pools", testPools},
		{"Files", testFiles},
		{"Transfers", testTransfers},
		{"Define", testDefine},
		{"Power", testPower},
		{"Save", testSave},
		{"Copy", testCopy},
		{"Send", testSend},
		{"Backup", testBackup},
		{"Ranges", testRanges},
		{"StreamDisks", testStreamDisks},
		{"StreamDifferences", testStreamDifferences},
		{"StoredFiles", testStoredFiles},
		{"DiskMoves", testDiskMoves},
		{"MergeLayer", testMergeLayer},
		{"Layers", testLayers},
		{"Bases", testBases},
		{"MigrateLayers", testMigrateLayers},
		{"Plug", testAttachDisk},
		{"PlugMany", testAttachManyDisks},
		{"PlugNIC", testPlugNIC},
		{"AttachNIC", testAttachNIC},
		{"Drives", testDrives},
		{"IdlePool", testInactivePool},
		{"Grow", testGrow},
		{"Filters", testFilters},
		{"Undefine", testUndefine},
		{"Firmware", testFirmware},
		{"TPM", testTPM},
		{"Stamps", testStamps},
		{"Claims", testClaims},
		{"Console", testConsole},
		{"Displays", testDisplays},
		{"Events", testEvents},
		{"MigrateShared", testMigrateShared},
		{"MigrateCopy", testMigrateCopy},
		{"MigrateHurried", testMigrateHurried},
		{"MigratePaused", testMigratePaused},
		{"MigratePinned", testMigratePinned},
		{"Confine", testConfine},
		{"AbsentHardware", testAbsentHardware},
		{"MigrateAbort", testMigrateAbort},
		{"MigrateRefused", testMigrateRefused},
	}
	routes := map[string]hypervisor.Route{}
	for _, group := range groups {
		if len(only) > 0 && !slices.Contains(only, group.name) {
			continue
		}
		t.Run(group.name, func(t *testing.T) { group.run(t, newSuite(t, open(t), routes)) })
	}
}

// waitTimeout is how long the suite waits for an asynchronous action of the hypervisor.
const waitTimeout = 60 * time.Second

// suite holds the fixture and both open hosts for one group of checks.
type suite struct {
	Fixture
	a, b   hypervisor.Host
	routes map[string]hypervisor.Route // by the URI of host b; the groups share it, because probing is slow
}

func newSuite(t *testing.T, f Fixture, routes map[string]hypervisor.Route) *suite {
	t.Helper()
	s := &suite{Fixture: f, routes: routes}
	s.a = s.open(t, f.Hosts[0])
	s.b = s.open(t, f.Hosts[1])
	return s
}

func (s *suite) open(t *testing.T, target hypervisor.Target) hypervisor.Host {
	t.Helper()
	host, err := s.Driver.Open(t.Context(), target)
	must(t, err)
	t.Cleanup(func() {
		if err := host.Close(); err != nil {
			t.Errorf("close %s: %v", target.Name, err)
		}
	})
	return host
}

// newDefinition returns the definition of a small guest with a unique name and UUID. The domain is removed when the
// test ends.
func (s *suite) newDefinition(t *testing.T, disks ...hypervisor.Disk) hypervisor.Definition {
	t.Helper()
	id := uuid.NewString()
	t.Cleanup(func() { s.removeDomain(t, id) })
	return hypervisor.Definition{
		UUID: id,
		Name: "np-" + id[:8] + "-conformance",
		Stamp: hypervisor.Stamp{
			Cluster: uuid.NewString(), Fleet: "test", Stack: "s", Address: "instance.web[2]",
			Instance: id, Generation: 7, Request: "r1", Record: `{"flavor":"s"}`,
		},
		VirtType: s.VirtType, Arch: s.Arch, VCPUs: 1, MemoryMiB: 64, Disks: disks,
	}
}

// defineDomain defines a new domain on host a.
func (s *suite) defineDomain(t *testing.T, disks ...hypervisor.Disk) hypervisor.Definition {
	t.Helper()
	def := s.newDefinition(t, disks...)
	must(t, s.a.DefineDomain(t.Context(), def))
	return def
}

// startGuest defines and starts a new domain on host a.
func (s *suite) startGuest(t *testing.T, disks ...hypervisor.Disk) hypervisor.Definition {
	t.Helper()
	def := s.defineDomain(t, disks...)
	must(t, s.a.StartDomain(t.Context(), def.UUID))
	return def
}

// removeDomain removes a domain from both hosts, whatever its state.
func (s *suite) removeDomain(t *testing.T, id string) {
	ctx := context.WithoutCancel(t.Context())
	for _, host := range []hypervisor.Host{s.a, s.b} {
		if err := host.DestroyDomain(ctx, id); err != nil && !errors.Is(err, hypervisor.ErrState) &&
			!errors.Is(err, hypervisor.ErrNotFound) {
			t.Errorf("clean up: %v", err)
		}
		if err := host.UndefineDomain(ctx, id); err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
			t.Errorf("clean up: %v", err)
		}
	}
}

// createVolume creates a volume that is deleted when the test ends.
func (s *suite) createVolume(
	t *testing.T, host hypervisor.Host, pool hypervisor.Pool, spec hypervisor.VolumeSpec,
) hypervisor.Volume {
	t.Helper()
	_, err := host.EnsurePool(t.Context(), pool)
	must(t, err)
	volume, err := host.CreateVolume(t.Context(), pool, spec)
	must(t, err)
	s.deleteOnCleanup(t, host, pool, spec.Name)
	return volume
}

func (s *suite) deleteOnCleanup(t *testing.T, host hypervisor.Host, pool hypervisor.Pool, name string) {
	t.Cleanup(func() {
		err := host.DeleteVolume(context.WithoutCancel(t.Context()), pool, name)
		if err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
			t.Errorf("clean up: %v", err)
		}
	})
}

// volumeName returns a name that no other test uses.
func volumeName(suffix string) string { return fmt.Sprintf("np-%s-%s", uuid.NewString(), suffix) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantErr checks that err wraps the sentinel.
func wantErr(t *testing.T, label string, err, sentinel error) {
	t.Helper()
	if !errors.Is(err, sentinel) {
		t.Errorf("%s: got error %v, want %v", label, err, sentinel)
	}
}

// wantPower checks a domain's power state and returns the domain.
func (s *suite) wantPower(t *testing.T, host hypervisor.Host, id string, power hypervisor.Power) hypervisor.Domain {
	t.Helper()
	domain, err := host.GetDomain(t.Context(), id)
	must(t, err)
	if domain.Power != power {
		t.Errorf("power of %s: got %s, want %s", id, domain.Power, power)
	}
	return domain
}

// eventually waits until done returns true.
func eventually(t *testing.T, label string, done func() bool) {
	t.Helper()
	deadline := time.NewTimer(waitTimeout)
	defer deadline.Stop()
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for !done() {
		select {
		case <-ticker.C:
		case <-deadline.C:
			t.Fatalf("%s: not within %s", label, waitTimeout)
		}
	}
}
