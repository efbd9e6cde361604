package tend

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
)

// scanner holds the state of one call of Scan.
type scanner struct {
	Inspector
	folders map[string]map[string]int64 // the files as they are, by subfolder
	locked  []string                    // the IDs of the backups that no key opens

	// These are the subfolder of the backup that is being judged.
	raw       listing          // with its files as they are
	decrypted map[string]int64 // the names and lengths that its encrypted files have once they are decrypted

	// These are that subfolder as seen with the backup's key.
	where state.BackupStore
	store backup.Store
	files map[string]int64
}

// Scan records the backups whose manifests are in a store, and judges those again that the record has in that store.
func (t *Tender) Scan(ctx context.Context, where state.BackupStore) error {
	st := t.Record.State() // A backup that is made after the listing must not count as missing.
	s := &scanner{Inspector: t.NewInspector(), where: where}
	dirs, err := s.listAll(ctx)
	if err != nil {
		return err
	}
	ids := slices.Collect(maps.Keys(dirs))
	found := len(ids)
	if found == 0 {
		return fmt.Errorf("%w: there are no backups in %s", t.ErrInvalid, s.where)
	}
	for id, b := range st.Backups.All() {
		if slices.ContainsFunc(b.Places(), s.where.Same) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		known, _ := t.Record.State().Backups.Get(id)
		if err := s.enter(ctx, dirs[id], known); err != nil {
			return err
		}
		b, err := s.judge(ctx, id, known)
		if now, _ := t.Record.State().Backups.Get(id); err == nil && b != nil && (known == nil || now != nil) &&
			!reflect.DeepEqual(b, known) {
			err = t.Record.CommitBackups(ctx, &state.BackupNews{Put: []state.Backup{*b}})
		}
		if _, isHeld := s.files[backup.HoldFile(id)]; isHeld && err == nil && !slices.Contains(s.locked, id) {
			err = t.learnHold(ctx, s.store, id)
		}
		if err != nil {
			return err
		}
	}
	if len(s.locked) == 0 {
		return nil
	}
	if err := s.noteLocked(ctx, t.Record); err != nil {
		return err
	}
	message := fmt.Sprintf("no key of the spec opens %d of the %d backups in %s, such as %s: add a backup_key block "+
		"with their key, and apply it", len(s.locked), found, s.where, s.locked[len(s.locked)-1])
	if len(s.locked) >= found {
		return fmt.Errorf("%w: %s", t.ErrInvalid, message)
	}
	s.Supervisor.Warn(message)
	return nil
}

// noteLocked records that backups are left out for lack of a key, so that no restore of the site overlooks them.
func (s *scanner) noteLocked(ctx context.Context, record Record) error {
	st := record.State()
	unknown := slices.DeleteFunc(slices.Clone(s.locked), func(id string) bool {
		_, isKnown := st.Backups.Get(id)
		return isKnown
	})
	if len(unknown) == 0 {
		return nil
	}
	return record.CommitStep(ctx, state.StepLocked(unknown))
}

// listAll lists the store, and returns for each ID the subfolders that have its manifest, in order. The top is "".
func (s *scanner) listAll(ctx context.Context) (dirs map[string][]string, err error) {
	store, err := s.Stores.Open(ctx, s.where, false)
	if err != nil {
		return nil, err
	}
	files, err := store.List(ctx)
	if err != nil {
		return nil, err
	}
	s.folders, dirs = backup.BySubfolder(files), map[string][]string{}
	for _, dir := range slices.Sorted(maps.Keys(s.folders)) {
		for _, id := range append(backup.IDs(s.folders[dir]), backup.IDs(backup.Decrypted(s.folders[dir]))...) {
			dirs[id] = append(dirs[id], dir)
		}
	}
	return dirs, nil
}

// placeOf returns what the record says about a backup in the scanned store, or the zero value. known may be nil.
func (s *scanner) placeOf(known *state.Backup) state.BackupStore {
	if known != nil {
		if at := slices.IndexFunc(known.Places(), s.where.Same); at >= 0 {
			return known.Places()[at]
		}
	}
	return state.BackupStore{}
}

// enter sets raw and decrypted for a backup. It prefers the recorded subfolder among those that have the manifest.
func (s *scanner) enter(ctx context.Context, dirs []string, known *state.Backup) (err error) {
	dir := s.placeOf(known).Dir
	if len(dirs) > 0 && !slices.Contains(dirs, dir) {
		dir = dirs[0]
	}
	if s.raw.store != nil && dir == s.where.Dir {
		return nil
	}
	s.where.Dir, s.where.Key = dir, ""
	s.raw.files, s.decrypted = s.folders[dir], backup.Decrypted(s.folders[dir])
	s.raw.store, err = s.Stores.Open(ctx, s.where, false)
	return err
}

// chooseKey sets where, store and files for the key that a backup has in the scanned store. known may be nil.
func (s *scanner) chooseKey(ctx context.Context, id string, known *state.Backup) (err error) {
	recorded := s.placeOf(known)
	access, isPlain := s.Stores.Access(), backup.HasManifest(s.raw.files, id)
	s.where.Key, s.where.Managed = recorded.Key, recorded.Managed
	switch {
	case !backup.HasManifest(s.decrypted, id), isPlain && recorded.Key == "" && recorded.Same(s.where):
		s.where.Key = ""
	case access.Spec.KeyOf(recorded.Key) == nil || known.Damage != "":
		s.where.Key, err = access.FindKey(ctx, s.raw.store, id)
		if isPlain && errors.Is(err, backup.ErrNoKey) {
			err = nil
		}
	}
	s.store, s.files = access.WithKey(s.raw.store, s.where.Key), s.raw.files
	if s.where.Key != "" {
		s.files = s.decrypted
	}
	return err
}

// judge returns the entry that the record should have for a backup, or nil. known is the present entry, or nil.
func (s *scanner) judge(ctx context.Context, id string, known *state.Backup) (*state.Backup, error) {
	if err := s.chooseKey(ctx, id, known); errors.Is(err, backup.ErrNoKey) {
		s.locked = append(s.locked, id)
		return known, nil
	} else if err != nil && !errors.Is(err, backup.ErrDamaged) {
		return nil, err
	}
	if known != nil && known.Store.Same(s.where) && known.Store.Key == s.where.Key &&
		known.Store.Dir == s.where.Dir && !known.Pinned && known.Damage == "" && backup.IsListed(s.files, known) {
		return known, nil
	}
	m, err := backup.ReadManifest(ctx, s.store, id)
	switch {
	case errors.Is(err, backup.ErrDamaged) && known == nil:
		s.Supervisor.Warn("a backup is left out, it is " + err.Error())
		return nil, nil
	case errors.Is(err, backup.ErrDamaged):
		return s.withDamage(*known, describeDamage(err)), nil
	case err != nil:
		return nil, err
	case m.Mode != s.Record.State().Mode:
		s.Supervisor.Warn(fmt.Sprintf("%s is left out: it is of a fleet in mode %.10q", id, m.Mode))
		return nil, nil
	case m.Backup.HasParts() && !s.Record.State().TakesBackupParts():
		s.Supervisor.Warn(id + " is left out until all servers are upgraded: it has disks in parts")
		return nil, nil
	}
	b := s.withOrigin(m, known)
	switch {
	case !backup.IsListed(s.files, &b):
		return s.withDamage(b, "one of its files is missing or has another length"), nil
	case !b.Store.Same(s.where) && b.Damage == "" && backup.IsListed(s.list(ctx, b.Store, &b).files, &b):
		// The backup is still in its recorded store. Both stores may be one folder under two names.
		if at := slices.IndexFunc(b.Copies, s.where.Same); at >= 0 {
			b.Copies = slices.Clone(b.Copies)
			b.Copies[at].Key, b.Copies[at].Dir = s.where.Key, s.where.Dir
		} else {
			return s.withCopy(ctx, b)
		}
		return &b, nil
	case !b.Store.Same(s.where):
		b.Store, b.Copies = s.where, slices.DeleteFunc(slices.Clone(b.Copies), s.where.Same)
	}
	b.Store.Key, b.Store.Dir = s.where.Key, s.where.Dir
	if b.Damage != "" { // The files may have been mended, which their lengths don't show.
		if err = backup.Verify(ctx, s.store, &b); errors.Is(err, backup.ErrDamaged) && ctx.Err() == nil {
			return s.withDamage(b, describeDamage(err)), nil
		}
		b.Damage = ""
	}
	return &b, err
}

// withCopy returns the entry of a backup with the scanned store as a further place. It first reads a copy that a
// restore has found damaged, because the lengths of its files don't show whether they were mended.
func (s *scanner) withCopy(ctx context.Context, b state.Backup) (*state.Backup, error) {
	if s.Record.State().HadDamagedCopy(b.ID, s.where) {
		if err := backup.Verify(ctx, s.store, &b); errors.Is(err, backup.ErrDamaged) && ctx.Err() == nil {
			return s.withDamage(b, describeDamage(err)), nil
		} else if err != nil {
			return nil, err
		}
	}
	b.Copies = append(slices.Clip(b.Copies), s.where)
	return &b, nil
}

// withDamage returns the entry of a backup that can't be restored from the scanned store.
func (s *scanner) withDamage(b state.Backup, damage string) *state.Backup {
	if b.Store.Same(s.where) {
		b.Damage = damage
	} else {
		s.Supervisor.Warn(fmt.Sprintf("the copy of %s in %s is left out: %s", b.ID, s.where, damage))
		b.Copies = slices.DeleteFunc(slices.Clone(b.Copies), s.where.Same)
	}
	return &b
}

// withOrigin returns the entry for a manifest, with the fleet that the backup belongs to. known may be nil.
func (s *scanner) withOrigin(m *backup.Manifest, known *state.Backup) state.Backup {
	b, st := m.Backup, s.Record.State()
	b.Store, b.Damage, b.Pinned, b.Origin, b.Copies, b.Hold = s.where, "", false, nil, nil, nil
	if known != nil {
		b = *known
	}
	if m.Cluster == st.ClusterID || known != nil && !known.Pinned {
		return b
	}
	// A takeover gives the fleet another cluster. An adopted guest keeps its UUID in any fleet, so only a name that
	// somebody has chosen tells that the fleet is the same. A guest that was restored into another fleet keeps its UUID
	// too, while its original may live on.
	for _, in := range st.Instances.All() {
		if in.UUID == b.UUID && in.Address.Tenant() == m.Backup.Instance.Tenant() &&
			in.RestoredIn == b.Guest.RestoredIn && (in.Found == nil || m.Fleet == st.Fleet && st.Fleet != "default") {
			b.Instance, b.Pinned, b.Origin = in.Address, b.Pinned && b.Origin == nil, nil
			return b
		}
	}
	for _, v := range st.Volumes.All() {
		if v.UUID == b.UUID && v.Address.Tenant() == m.Backup.Instance.Tenant() && v.RestoredIn == b.Guest.RestoredIn {
			b.Instance, b.Pinned, b.Origin = v.Address, false, nil
			return b
		}
	}
	if known == nil { // Another fleet's stack is unrelated to a local stack of the same name.
		b.Instance, b.Pinned = b.Instance.Local(), true
	}
	b.Origin = &state.BackupOrigin{
		Fleet: fmt.Sprintf("%.200s", m.Fleet), Cluster: fmt.Sprintf("%.36s", m.Cluster), Stack: m.Backup.Instance.Tenant(),
	}
	return b
}
