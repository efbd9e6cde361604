package operation

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
)

func scanBackupSteps() []Step {
	return []Step{{Name: "scan", Do: scanBackups,
		Does: "Record the backups whose manifests are in a store, and judge those again that the record has there."}}
}

// backupScan is one look at a store.
type backupScan struct {
	*Runner
	plain, encrypted listedStore // both have the same Store
	locked           []string    // the backups that no key opens

	// These three have the key of the backup that is being judged.
	where state.BackupStore
	store backup.Store
	files map[string]int64

	listed map[state.BackupStore]map[string]int64 // the files of other stores
}

func scanBackups(ctx context.Context, r *Runner) (err error) {
	st := r.env.Record.State() // A backup that is made after the listing must not count as missing.
	s := &backupScan{Runner: r, where: r.op.Backup.Store, listed: map[state.BackupStore]map[string]int64{}}
	s.store, err = r.openStore(ctx, s.where, false)
	if err != nil {
		return err
	}
	s.files, err = s.store.List(ctx)
	if err != nil {
		return err
	}
	s.plain, s.encrypted = listedStore{s.store, s.files, nil}, listedStore{s.store, backup.Decrypted(s.files), nil}
	ids := append(backup.IDs(s.plain.files), backup.IDs(s.encrypted.files)...)
	found := len(ids)
	if found == 0 {
		return fmt.Errorf("%w: there are no backups in %s", ErrInvalid, s.where)
	}
	for id, b := range st.Backups.All() {
		if slices.ContainsFunc(b.Places(), s.where.Same) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		known, _ := r.env.Record.State().Backups.Get(id)
		b, err := s.judge(ctx, id, known)
		if now, _ := r.env.Record.State().Backups.Get(id); err == nil && b != nil && (known == nil || now != nil) &&
			!reflect.DeepEqual(b, known) {
			err = r.commitBackups(ctx, &state.BackupNews{Put: []state.Backup{*b}})
		}
		if err != nil {
			return err
		}
	}
	if len(s.locked) == 0 {
		return nil
	}
	message := fmt.Sprintf("no key of the spec opens %d of the %d backups in %s, such as %s: add a backup_key block "+
		"with their key, and apply it", len(s.locked), found, s.where, s.locked[len(s.locked)-1])
	if len(s.locked) >= found {
		return fmt.Errorf("%w: %s", ErrInvalid, message)
	}
	s.warn(message)
	return nil
}

// chooseKey makes the scan read the files of a backup in the form in which the store has them. known may be nil.
func (s *backupScan) chooseKey(ctx context.Context, id string, known *state.Backup) (err error) {
	var recorded state.BackupStore
	if known != nil {
		if at := slices.IndexFunc(known.Places(), s.where.Same); at >= 0 {
			recorded = known.Places()[at]
		}
	}
	access, isPlain := s.backupAccess(), backup.HasManifest(s.plain.files, id)
	s.where.Key, s.where.Managed = recorded.Key, recorded.Managed
	switch {
	case !backup.HasManifest(s.encrypted.files, id), isPlain && recorded.Key == "" && recorded.Same(s.where):
		s.where.Key = ""
	case access.Spec.KeyOf(recorded.Key) == nil || known.Damage != "":
		s.where.Key, err = access.FindKey(ctx, s.plain.Store, id)
		if isPlain && errors.Is(err, backup.ErrNoKey) {
			err = nil
		}
	}
	s.store, s.files = access.WithKey(s.plain.Store, s.where.Key), s.plain.files
	if s.where.Key != "" {
		s.files = s.encrypted.files
	}
	return err
}

// judge returns the entry that the record should have for a backup, or nil for none. known may be nil.
func (s *backupScan) judge(ctx context.Context, id string, known *state.Backup) (*state.Backup, error) {
	if err := s.chooseKey(ctx, id, known); errors.Is(err, backup.ErrNoKey) {
		s.locked = append(s.locked, id)
		return known, nil
	} else if err != nil && !errors.Is(err, backup.ErrDamaged) {
		return nil, err
	}
	if known != nil && known.Store.Same(s.where) && known.Store.Key == s.where.Key && !known.Pinned &&
		known.Damage == "" && backup.IsListed(s.files, known) {
		return known, nil
	}
	m, err := backup.ReadManifest(ctx, s.store, id)
	switch {
	case errors.Is(err, backup.ErrDamaged) && known == nil:
		s.warn("a backup is left out, it is " + err.Error())
		return nil, nil
	case errors.Is(err, backup.ErrDamaged):
		return s.withDamage(*known, describeDamage(err)), nil
	case err != nil:
		return nil, err
	case m.Backup.IsPlain() && s.env.Record.State().Level < state.LevelRealSize:
		s.warn(id + " is left out: upgrade all members of the cluster, and scan again")
		return nil, nil
	case m.Mode != s.env.Record.State().Mode:
		s.warn(fmt.Sprintf("%s is left out: it is of a fleet in mode %.10q", id, m.Mode))
		return nil, nil
	}
	b := s.withOrigin(m, known)
	switch {
	case !backup.IsListed(s.files, &b):
		return s.withDamage(b, "one of its files is missing or has another length"), nil
	case !b.Store.Same(s.where) && s.isStillThere(ctx, &b): // Both may be one folder under two names.
		if at := slices.IndexFunc(b.Copies, s.where.Same); at >= 0 {
			b.Copies = slices.Clone(b.Copies)
			b.Copies[at].Key = s.where.Key
		} else if s.env.Record.State().Level >= state.LevelIdentity {
			b.Copies = append(slices.Clip(b.Copies), s.where)
		}
		return &b, nil
	case !b.Store.Same(s.where):
		b.Store, b.Copies = s.where, slices.DeleteFunc(slices.Clone(b.Copies), s.where.Same)
	}
	b.Store.Key = s.where.Key
	if b.Damage != "" { // Its files may have been mended, which their lengths don't show.
		if err = backup.Verify(ctx, s.store, &b); errors.Is(err, backup.ErrDamaged) && ctx.Err() == nil {
			return s.withDamage(b, describeDamage(err)), nil
		}
		b.Damage = ""
	}
	return &b, err
}

// withDamage returns the entry of a backup that can't be restored from the scanned store.
func (s *backupScan) withDamage(b state.Backup, damage string) *state.Backup {
	if b.Store.Same(s.where) {
		b.Damage = damage
	} else {
		s.warn(fmt.Sprintf("the copy of %s in %s is left out: %s", b.ID, s.where, damage))
		b.Copies = slices.DeleteFunc(slices.Clone(b.Copies), s.where.Same)
	}
	return &b
}

// isStillThere reports whether an undamaged backup is where the record says.
func (s *backupScan) isStillThere(ctx context.Context, b *state.Backup) bool {
	if _, ok := s.listed[b.Store]; !ok {
		s.listed[b.Store] = nil
		if store, err := s.openStore(ctx, b.Store, false); err == nil {
			s.listed[b.Store], _ = store.List(ctx) // A store that can't be read has nothing.
		}
	}
	return b.Damage == "" && backup.IsListed(s.listed[b.Store], b)
}

// withOrigin returns the entry for a manifest, with the fleet that it belongs to. known may be nil.
func (s *backupScan) withOrigin(m *backup.Manifest, known *state.Backup) state.Backup {
	b, st := m.Backup, s.env.Record.State()
	b.Store, b.Damage, b.Pinned, b.Origin, b.Copies = s.where, "", false, nil, nil
	if known != nil {
		b = *known
	}
	if m.Cluster == s.cluster || known != nil && !known.Pinned {
		return b
	}
	// A takeover gives the fleet another cluster. An adopted guest keeps its UUID in any fleet, so only a name that
	// somebody has chosen tells that the fleet is the same.
	for _, in := range st.Instances.All() {
		if in.UUID == b.UUID && in.Address.Tenant() == m.Backup.Instance.Tenant() &&
			(in.Found == nil || m.Fleet == s.fleet && s.fleet != "default") {
			b.Instance, b.Pinned, b.Origin = in.Address, b.Pinned && b.Origin == nil, nil
			return b
		}
	}
	for _, v := range st.Volumes.All() {
		if v.UUID == b.UUID && v.Address.Tenant() == m.Backup.Instance.Tenant() {
			b.Instance, b.Pinned, b.Origin = v.Address, false, nil
			return b
		}
	}
	if known == nil { // Another fleet's stack is unrelated to a local stack of the same name.
		b.Instance, b.Pinned = b.Instance.Local(), true
	}
	if st.Level >= state.LevelIdentity {
		b.Origin = &state.BackupOrigin{Fleet: fmt.Sprintf("%.200s", m.Fleet), Cluster: fmt.Sprintf("%.36s", m.Cluster)}
	}
	return b
}
