package tend_test

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/backup/tend"
	"github.com/novaplan/novaplan/spec"
)

var (
	errInvalid = errors.New("invalid")
	errDeposed = errors.New("deposed")
	errStopped = errors.New("stopped")

	daily  = state.BackupStore{Folder: "daily"}
	tape   = state.BackupStore{Folder: "tape"}
	bucket = spec.Bucket{Address: "bucket.far"}
)

// site is a Tender with a record in memory, and with folders for all stores. Its spec keeps two backups of instance.db.
type site struct {
	*tend.Tender
	t       *testing.T
	record  *cluster.Memory
	folders backup.Folders

	pruning   map[string]bool
	warnings  []string
	leaderErr error
	openErrs  map[state.BackupStore]error
	written   int
}

func newSite(t *testing.T) *site {
	rules := &spec.Backup{Folder: daily.Folder, Keep: 2}
	st := state.State{ClusterID: "ours", Fleet: "default", Level: state.Level, Desired: state.NewDesired(&spec.Spec{
		Instances: []spec.Instance{{Address: "instance.db", Backup: rules}}, Buckets: []spec.Bucket{bucket},
	})}
	// The record takes news of backups only as a step of a running operation.
	st.Operations = st.Operations.With("op", &state.Operation{ID: "op", Phase: state.Running, Epoch: 1})
	s := &site{
		t: t, record: cluster.NewMemoryFrom(st, time.Now), folders: backup.Folders{Root: t.TempDir(), Simulated: true},
		pruning: map[string]bool{}, openErrs: map[state.BackupStore]error{},
	}
	s.Tender = &tend.Tender{
		Record: s, Stores: s, Supervisor: s, Log: slog.New(slog.DiscardHandler), ErrInvalid: errInvalid,
	}
	return s
}

func (s *site) State() state.State       { return s.record.State() }
func (s *site) CheckLeader() error       { return s.leaderErr }
func (s *site) IsPruning(id string) bool { return s.pruning[id] }
func (s *site) Access() backup.Access {
	return backup.Access{Spec: s.State().Whole(), Folders: s.folders}
}
func (s *site) StepsWith(...string) []string         { return nil }
func (s *site) IsBeingPruned(id string) bool         { return s.pruning[id] }
func (s *site) Bandwidth() int64                     { return 0 }
func (s *site) Warn(message string)                  { s.warnings = append(s.warnings, message) }
func (s *site) Announce(string) error                { return nil }
func (s *site) Meter(string, int64, int64) io.Writer { return io.Discard }
func (s *site) IsInterruption(err error) bool        { return errors.Is(err, errStopped) }

func (s *site) CommitStep(context.Context, string) error { return nil }

func (s *site) MarkPruning(_ context.Context, id string) error {
	s.pruning[id] = true
	return nil
}

func (s *site) CommitBackups(ctx context.Context, news *state.BackupNews) error {
	step := &state.Step{Operation: "op", Epoch: 1, Step: "backups", Backups: news}
	result, err := s.record.Propose(ctx, state.Command{Step: step})
	if result.Refused != nil {
		return result.Refused
	}
	return err
}

func (s *site) Open(_ context.Context, where state.BackupStore, write bool) (backup.Store, error) {
	if err := s.openErrs[where]; err != nil {
		return nil, err
	}
	if where.Bucket != "" {
		return s.Access().OpenBucket(where.Bucket)
	}
	store, err := s.folders.Open(where.Folder, write)
	return backup.Within(store, where.Dir), err
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) open(where state.BackupStore) backup.Store {
	store, err := s.Open(s.t.Context(), where, true)
	s.must(err)
	return store
}

// write puts the files of a new backup of a cluster into the folder daily. parent may be nil.
func (s *site) write(clusterID string, parent *state.Backup) *state.Backup {
	s.written++
	at := time.Date(2020, 1, s.written, 0, 0, 0, 0, time.UTC)
	b := &state.Backup{ID: state.BackupID("db", at, "abcdefghij"), Instance: "instance.db", UUID: "u", At: at,
		Store: daily, Disks: []state.BackupDisk{{Name: "root", Bytes: 1 << 30}}}
	if parent != nil {
		b.Parent, b.Disks[0].Incremental = parent.ID, true
	}
	qcow2 := make([]byte, 4096)
	copy(qcow2, "QFI\xfb\x00\x00\x00\x02")
	binary.BigEndian.PutUint32(qcow2[20:], 16)
	binary.BigEndian.PutUint64(qcow2[24:], 1<<30)
	file := backup.DiskFilesOf(b)[0]
	readBack, err := backup.PutDisk(s.t.Context(), s.open(daily), &file,
		func(w io.Writer) error { _, err := w.Write(qcow2); return err })
	s.must(err)
	s.must(readBack(s.t.Context(), s.open(daily)))
	b.SetParts(0, []state.BackupPart{file.BackupPart})
	s.must(backup.WriteManifest(s.t.Context(), s.open(daily), backup.Manifest{Cluster: clusterID, Backup: *b}))
	return b
}

// backUp writes and records a backup. parent may be nil.
func (s *site) backUp(parent *state.Backup) *state.Backup {
	b := s.write("ours", parent)
	s.must(s.CommitBackups(s.t.Context(), &state.BackupNews{Put: []state.Backup{*b}}))
	return b
}

// entry returns what the record has for a backup now, or nil.
func (s *site) entry(b *state.Backup) *state.Backup {
	now, _ := s.State().Backups.Get(b.ID)
	return now
}

// flipByte changes the file of a backup's disk in the folder daily, but not its length. A second call mends the file.
func (s *site) flipByte(b *state.Backup) {
	path := filepath.Join(s.folders.Root, daily.Folder, backup.FileOf(b.PartsOf(0)[0]))
	data, err := os.ReadFile(path)
	s.must(err)
	data[len(data)-1] ^= 1
	s.must(os.WriteFile(path, data, 0o600))
}

func (s *site) loseFiles(where state.BackupStore, b *state.Backup) {
	s.must(backup.Delete(s.t.Context(), s.open(where), b.ID, b.Stems()))
}

// wantRecorded fails unless the record has exactly these backups, the oldest first.
func (s *site) wantRecorded(want ...*state.Backup) {
	s.t.Helper()
	var got []string
	for id := range s.State().Backups.All() {
		got = append(got, id)
	}
	if !slices.Equal(got, ids(want...)) {
		s.t.Errorf("the record has %q, want %q", got, ids(want...))
	}
}

// wantStored fails unless a store has exactly the files of these backups, the oldest first.
func (s *site) wantStored(where state.BackupStore, want ...*state.Backup) {
	s.t.Helper()
	files, err := s.open(where).List(s.t.Context())
	s.must(err)
	if !slices.Equal(backup.IDs(files), ids(want...)) || len(files) != 2*len(want) {
		s.t.Errorf("%s has %v, want the files of %q", where, files, ids(want...))
	}
}

func (s *site) wantWarning(part string) {
	s.t.Helper()
	if !strings.Contains(strings.Join(s.warnings, "\n"), part) {
		s.t.Errorf("no warning says %q: %q", part, s.warnings)
	}
}

func ids(backups ...*state.Backup) (all []string) {
	for _, b := range backups {
		all = append(all, b.ID)
	}
	return all
}

func TestPruneKeepsTheNewestAndTheirParents(t *testing.T) {
	s := newSite(t)
	s.backUp(s.backUp(nil))
	full := s.backUp(nil)
	second := s.backUp(full)
	made := s.backUp(second)
	s.must(s.Prune(t.Context(), made))
	s.wantRecorded(full, second, made)
	s.wantStored(daily, full, second, made)
}

func TestRestoredRecordPrunesNothingWhileItIsHeld(t *testing.T) {
	s := newSite(t)
	old, kept, made := s.backUp(nil), s.backUp(nil), s.backUp(nil)
	st := s.State()
	st.Restoration = &state.Restoration{Held: []string{""}}
	s.record = cluster.NewMemoryFrom(st, time.Now)
	s.must(s.Prune(t.Context(), made))
	s.wantStored(daily, old, kept, made)
}

func TestDamagedBackupDisplacesNoGoodOne(t *testing.T) {
	s := newSite(t)
	_, good, damaged, made := s.backUp(nil), s.backUp(nil), s.backUp(nil), s.backUp(nil)
	s.flipByte(damaged)
	s.must(s.Prune(t.Context(), made))
	s.wantRecorded(good, damaged, made)
	if s.entry(damaged).Damage == "" {
		t.Error("the damage is not recorded")
	}
}

func TestPruneForgetsOnlyBackupsWhoseFilesItHasSeen(t *testing.T) {
	s := newSite(t)
	unseen, interrupted, kept, made := s.backUp(nil), s.backUp(nil), s.backUp(nil), s.backUp(nil)
	s.loseFiles(daily, unseen)
	s.leaderErr = errDeposed
	s.must(s.Prune(t.Context(), made))
	s.wantStored(daily, interrupted, kept, made)

	s.leaderErr = nil
	s.loseFiles(daily, interrupted) // as if the first call had died between the deletion and its commit
	s.must(s.Prune(t.Context(), made))
	s.wantRecorded(unseen, kept, made)
	s.wantWarning(unseen.ID + " stays for now: it is not in folder daily")
}

func TestDiscardLeavesNoOrphan(t *testing.T) {
	s := newSite(t)
	full := s.backUp(nil)
	child, other := s.backUp(full), s.backUp(nil)
	if err := s.Discard(t.Context(), ids(full)); !errors.Is(err, errInvalid) {
		t.Errorf("discarding only the parent gives %v", err)
	}
	s.wantStored(daily, full, child, other)
	s.must(s.Discard(t.Context(), ids(full, child)))
	s.wantRecorded(other)
	s.wantStored(daily, other)
}

func TestBackupOfAnotherFleetIsOnlyForgotten(t *testing.T) {
	s := newSite(t)
	ours, theirs := s.write("ours", nil), s.write("theirs", nil)
	s.must(s.Scan(t.Context(), daily))
	s.wantRecorded(ours, theirs)
	s.must(s.Discard(t.Context(), ids(ours, theirs)))
	s.wantRecorded()
	s.wantStored(daily, theirs)
}

func TestScanTellsCopiesFromMovedBackups(t *testing.T) {
	s := newSite(t)
	copied, moved := s.backUp(nil), s.backUp(nil)
	s.open(tape)
	if err := s.Scan(t.Context(), tape); !errors.Is(err, errInvalid) {
		t.Errorf("scanning an empty folder gives %v", err)
	}
	s.must(backup.Copier{From: s.open(daily), To: s.open(tape)}.Copy(t.Context(), copied))
	s.must(backup.Copier{From: s.open(daily), To: s.open(tape)}.Copy(t.Context(), moved))
	s.loseFiles(daily, moved)
	s.must(s.Scan(t.Context(), tape))
	if got := s.entry(copied).Places(); !slices.Equal(got, []state.BackupStore{daily, tape}) {
		t.Errorf("the copied backup is in %v", got)
	}
	if got := s.entry(moved).Places(); !slices.Equal(got, []state.BackupStore{tape}) {
		t.Errorf("the moved backup is in %v", got)
	}
}

func TestVerifyFindsDamageAndScanFindsItMended(t *testing.T) {
	s := newSite(t)
	full := s.backUp(nil)
	child := s.backUp(full)
	s.flipByte(full)
	err := s.Verify(t.Context(), ids(child))
	if err == nil || !strings.HasPrefix(err.Error(), "1 of 1 can't be restored: "+full.ID+" is damaged") {
		t.Errorf("verifying gives %v", err)
	}
	s.must(s.Scan(t.Context(), daily))
	if s.entry(full).Damage == "" {
		t.Error("a scan has cleared the damage of an unmended file")
	}
	s.flipByte(full)
	s.must(s.Scan(t.Context(), daily))
	if damage := s.entry(full).Damage; damage != "" {
		t.Errorf("a mended backup is damaged: %s", damage)
	}
}

func TestVerifyGoesOnAfterAFailedStoreButNotAfterAnInterruption(t *testing.T) {
	s := newSite(t)
	s.CopyTo = state.BackupStore{Bucket: bucket.URL(), Managed: true}
	b := s.backUp(nil)
	s.must(s.CopyOffsite(t.Context(), b))
	s.loseFiles(s.CopyTo, b)
	s.openErrs[daily] = errStopped
	if err := s.Verify(t.Context(), ids(b)); !errors.Is(err, errStopped) || s.LacksCopy(s.entry(b)) {
		t.Errorf("an interruption gives %v, and leaves %+v", err, s.entry(b))
	}
	s.openErrs[daily] = errors.New("unmounted")
	err := s.Verify(t.Context(), ids(b))
	if err == nil || !s.LacksCopy(s.entry(b)) || s.entry(b).Damage != "" {
		t.Errorf("a failed store gives %v, and leaves %+v", err, s.entry(b))
	}
	s.wantWarning("no longer counts")
}

func TestCopyOffsiteSendsTheChainAndCatchesUp(t *testing.T) {
	s := newSite(t)
	s.CopyTo = state.BackupStore{Bucket: bucket.URL(), Managed: true}
	_, full := s.backUp(nil), s.backUp(nil)
	child := s.backUp(full)
	s.must(s.CopyOffsite(t.Context(), child))
	s.wantStored(s.CopyTo, full, child) // The oldest backup is due to be pruned.

	s.loseFiles(s.CopyTo, child)
	made := s.backUp(nil)
	s.must(s.CopyOffsite(t.Context(), made))
	s.wantWarning("has lost files")
	s.wantStored(s.CopyTo, full, child, made)
}

func TestOffsiteBackupStaysUntilANewerOneIsOffsite(t *testing.T) {
	s := newSite(t)
	s.CopyTo = state.BackupStore{Bucket: bucket.URL(), Managed: true}
	offSite := s.backUp(nil)
	s.must(s.CopyOffsite(t.Context(), offSite))
	_, kept, made := s.backUp(nil), s.backUp(nil), s.backUp(nil)
	s.must(s.Prune(t.Context(), made))
	s.wantRecorded(offSite, kept, made)

	s.must(s.CopyOffsite(t.Context(), made))
	s.must(s.Prune(t.Context(), s.entry(made)))
	s.wantStored(daily, kept, made)
	s.wantStored(s.CopyTo, kept, made)
}

func TestDamagedOriginalLeavesNoCopy(t *testing.T) {
	s := newSite(t)
	s.CopyTo = state.BackupStore{Bucket: bucket.URL(), Managed: true}
	b := s.backUp(nil)
	s.flipByte(b)
	if err := s.CopyOffsite(t.Context(), b); !errors.Is(err, backup.ErrDamaged) || s.entry(b).Damage == "" {
		t.Errorf("copying gives %v, and leaves %+v", err, s.entry(b))
	}
	s.wantStored(s.CopyTo)
}

func TestEmptyMountPointIsNoticed(t *testing.T) {
	s := newSite(t)
	b, db := s.backUp(nil), &state.Instance{Address: "instance.db", UUID: "u"}
	s.must(s.CheckMounted(t.Context(), daily, db))
	s.loseFiles(daily, b)
	if err := s.CheckMounted(t.Context(), daily, db); !errors.Is(err, errInvalid) {
		t.Errorf("an empty folder gives %v", err)
	}
}

func TestUnreadableBackupPassesItsTurnOn(t *testing.T) {
	s := newSite(t)
	first, second := s.backUp(nil), s.backUp(nil)
	isDue := func(b *state.Backup) bool {
		rules := &spec.Backup{Interval: 30 * 24 * time.Hour, VerifyBudget: 1000}
		return slices.Contains(ids(s.State().ToVerify(second, rules, time.Now())...), b.ID)
	}
	s.openErrs[daily] = os.ErrPermission
	if err := s.Verify(t.Context(), ids(first)); err == nil || isDue(first) || !isDue(second) {
		t.Errorf("verifying gives %v; the first is due: %t, the second: %t", err, isDue(first), isDue(second))
	}
	if b := s.entry(first); !strings.Contains(b.Unreadable, "permission denied") || b.Damage != "" || !b.Checked.IsZero() {
		t.Errorf("the record has %+v", b)
	}
	clear(s.openErrs)
	if s.must(s.Verify(t.Context(), ids(first))); s.entry(first).Unreadable != "" {
		t.Errorf("after it was read, the record has %+v", s.entry(first))
	}
}

func TestPruneWithoutNewKeepsWhatTheRulesKeep(t *testing.T) {
	s := newSite(t)
	_, older, newer, damaged := s.backUp(nil), s.backUp(nil), s.backUp(nil), s.backUp(nil)
	s.flipByte(damaged) // The record doesn't know that yet.
	s.must(s.PruneWithoutNew(t.Context(), daily, &state.Instance{Address: "instance.db", UUID: "u"}))
	s.wantStored(daily, older, newer, damaged)
}
