package state

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/novaplan/novaplan/spec"
)

func trashedFiles(st State) (files []string) {
	for _, trash := range st.Trash.All() {
		for _, d := range trash.Files() {
			files = append(files, d.Path)
		}
	}
	slices.Sort(files)
	return files
}

// exerciseDisks rewires a guest, moves its disk to another pool and host, and backs it up and restores it.
func exerciseDisks(t *testing.T) *machine {
	m := machineWithSpec(t, fleet(2, 1))
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelAdoption}})
	begin := func(op Operation) {
		c := m.approval(nil, op)
		c.Approve.Request = op.ID
		m.must(c)
		m.must(start(op.ID))
	}
	end := func(id string, build *Instance, left ...Disk) {
		m.must(Command{Finish: &Finish{Operation: id, Epoch: 1, Build: build, Left: left}})
	}
	tell := func(id string, news BackupNews) {
		m.must(Command{Step: &Step{Operation: id, Epoch: 1, Step: "backups", Backups: &news}})
	}
	withRoot := func(file string) *Instance {
		in, _ := m.st.Instances.Get(string(web0))
		next := *in
		next.Disks = []Disk{{Role: "root", Path: file, Format: "qcow2", Bytes: 1 << 30}}
		return &next
	}
	for _, host := range []spec.Address{h0, h1} {
		h := hostOf(m.st, host)
		inventory := h.Inventory
		inventory.Pools = slices.Insert(slices.Clone(inventory.Pools), 0,
			PoolInventory{Path: "/q", CapacityMiB: 100_000, AvailableMiB: 100_000})
		m.must(Command{SetInventory: &SetInventory{Host: host, Name: h.Name, Inventory: inventory, Claimed: h.Claimed}})
	}
	begin(createOp("2-1", web0, h0))
	end("2-1", nil)

	wired := withRoot("/p/first")
	wired.NICs = []NIC{{Name: "nic0", Network: "network.lan", MAC: "52:54:00:00:00:01", IP: "10.0.0.2",
		IPv6: "fd00::2", Extra: "10.0.0.3 10.0.0.4", VLAN: 7}}
	begin(Operation{ID: "3-1", Action: Rewire, Instance: web0, Build: wired})
	end("3-1", wired)

	other := Pool{Path: "/q"}
	begin(Operation{ID: "4-1", Action: MoveDisks, Instance: web0, Pool: other})
	moved := withRoot("/q/moved")
	moved.Pool = other
	end("4-1", moved, Disk{Role: "root", Path: "/q/given-up", Format: "qcow2", Pool: other})
	begin(migrateOp("5-1", web0, h0, h1))
	end("5-1", withRoot("/q/migrated"))

	store := FolderStore("daily", "")
	full := Backup{ID: "full", Instance: web0, UUID: moved.UUID, At: m.now, Store: store, Still: true, Running: true,
		Guest: BackupGuest{Name: "web-0", Size: small, NICs: wired.NICs, Properties: map[string]string{"a": "b"}},
		Disks: []BackupDisk{
			{Name: "root", Path: "/q/migrated", Bytes: 1 << 30, FileBytes: 2, StoredBytes: 1, Digest: "d"},
		}}
	next := full
	next.ID, next.Parent, next.Pinned, next.Guest.Adopted = "next", full.ID, true, true
	next.Store = BackupStore{Pool: other, Host: h1}
	next.Disks = []BackupDisk{{Name: "volume.data", Volume: "uuid", Serial: "data", Incremental: true}}
	begin(Operation{ID: "6-1", Action: SnapshotOrBackup, Kind: MakeBackup, Instance: web0,
		Backup: &BackupJob{Store: store, Asked: true}})
	tell("6-1", BackupNews{Put: []Backup{full, next, {ID: "old", Instance: web0, UUID: moved.UUID}}})
	end("6-1", nil)
	begin(Operation{ID: "7-1", Action: TendBackups, Kind: VerifyBackups,
		Backup: &BackupJob{Subject: next.Address(), IDs: []string{next.ID}}})
	tell("7-1", BackupNews{Checked: map[string]string{full.ID: "", next.ID: "gone"}, Drop: []string{"old"}})
	end("7-1", nil)
	begin(Operation{ID: "8-1", Action: RebuildOrRestore, Kind: Restore, Instance: web0, Build: withRoot("/q/migrated"),
		Backup: &BackupJob{IDs: []string{full.ID}, Disk: "root"}})
	end("8-1", withRoot("/q/restored"))

	if got := fmt.Sprint(trashedFiles(m.st)); got != "[/p/first /q/given-up /q/migrated /q/moved]" ||
		m.st.Backups.Len() != 2 {
		t.Errorf("the trash has %s, and there are %d backups", got, m.st.Backups.Len())
	}
	return m
}

func TestDisksMoveAndAreRestored(t *testing.T) { exerciseDisks(t) }

// An older member trashes the source's disks of a migration with Keep whatever their pool is by then: I4.
func TestKeptSourceBelowLevelAdoption(t *testing.T) {
	tr := transition{State: State{Level: levelClients}}
	tr.trashMigrationSource(&Operation{ID: "1", Action: Migrate, Kind: Cold, Keep: time.Hour}, &Instance{
		UUID: "u", Pool: Pool{Path: "/p", Shared: true}, Disks: []Disk{
			{Role: "root", Path: "/p/root"},
			{Role: DiskVolume, Path: "/v/data",
				Volume: Attached{Address: "volume.data", UUID: "v", Pool: Pool{Path: "/v"}}},
		},
	})
	if got := trashedFiles(tr.State); !slices.Equal(got, []string{"/p/root"}) {
		t.Errorf("the trash has %v", got)
	}
}

func TestRestoreAfterADataDiskWasRemoved(t *testing.T) {
	b := Backup{UUID: "u", Disks: []BackupDisk{{Name: "data1", Path: "/a"}, {Name: "data2", Path: "/b"}}}
	in := &Instance{Address: spec.Address("instance.old"), UUID: "u", Disks: []Disk{{Role: DiskData, Path: "/b"}}}
	if got, err := b.Replacements(in, "data1"); err == nil {
		t.Errorf("the removed disk replaces %+v", got)
	}
	if got, err := b.Replacements(in, "data2"); err != nil || got[0].To.Path != "/b" {
		t.Errorf("the remaining disk replaces %+v, %v", got, err)
	}
}

func TestNoGuestGetsTheFileThatAVolumeLeaves(t *testing.T) {
	m := machineWithSpec(t, fleet(1, 2))
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelIdentity}})
	approve := func(ops ...Operation) {
		c := m.approval(nil, ops...)
		c.Approve.Request = ops[0].ID
		m.must(c)
	}
	v := Volume{Address: "volume.data", UUID: "ee0b6198-f527-5b41-bd29-8e0634112d26", Incarnation: 1,
		Pool: Pool{Path: hostOf(m.st, h0).Inventory.Pools[0].Path}, Path: "/p/old", Bytes: 1 << 30}
	approve(Operation{ID: "2-1", Action: CreateVolume, To: h0, Volume: &v}, createOp("2-2", web0, h0))
	m.run("2-1")
	m.run("2-2")

	create := createOp("3-1", web1, h0)
	create.Build.Disks = []Disk{v.DiskFor(nil)}
	approve(create, Operation{ID: "3-2", Action: Attach, Instance: web0, From: h0, Volume: &v},
		Operation{ID: "3-3", Action: MoveDisks, From: h0, To: h0, Pool: v.Pool, Volume: &v})
	m.must(start("3-3"))
	m.mustRefuse(NotReady, start("3-1"))
	m.mustRefuse(NotReady, start("3-2"))

	moved := v.DiskFor(nil)
	moved.Path = "/p/new"
	m.must(Command{Finish: &Finish{Operation: "3-3", Epoch: 1, Build: &Instance{Disks: []Disk{moved}}}})
	m.mustRefuse(WrongPhase, start("3-1"))
	m.must(start("3-2")) // An attach reads the file's name from the record.
}

// A plan knows only a provisional name for the file of a volume that is being filled.
func TestNewGuestGetsTheFilledFileWheneverItIsApproved(t *testing.T) {
	for name, approvedFirst := range map[string]bool{"during the filling": true, "after the filling": false} {
		t.Run(name, func(t *testing.T) {
			m := machineWithSpec(t, fleet(1, 1))
			m.must(Command{RaiseLevel: &RaiseLevel{Level: levelDefaults}})
			v := Volume{Address: "volume.data", UUID: "ee0b6198-f527-5b41-bd29-8e0634112d26", Incarnation: 1,
				Pool: Pool{Path: hostOf(m.st, h0).Inventory.Pools[0].Path}, Path: "/p/provisional", Bytes: 1 << 30}
			m.must(m.newApproval(nil, Operation{ID: "2-1", Action: CreateVolume, Kind: FromImage, To: h0, Volume: &v}))
			m.must(start("2-1"))
			m.must(Command{Step: &Step{Operation: "2-1", Epoch: 1, Step: StepFilling + "filled"}})

			create := createOp("3-1", web0, h0)
			create.Build.Disks, create.After = []Disk{v.DiskFor(nil)}, []string{"2-1"}
			if approvedFirst {
				m.must(m.newApproval(nil, create))
			}
			m.must(Command{Finish: &Finish{Operation: "2-1", Epoch: 1}})
			if !approvedFirst {
				m.must(m.newApproval(nil, create))
			}
			m.must(start("3-1"))
			if got := m.op("3-1").Build.Disks[0].Path; got != v.Pool.Dir()+"/filled" {
				t.Errorf("the guest gets %s", got)
			}
		})
	}
}
