package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

const (
	prefix = hypervisor.BackupPrefix
	format = 1
	// plainFormat is that of a backup with plain files, which a release that knows only format 1 would call missing.
	plainFormat = 2
	// movedFormat is that of a backup with a BasePath, in whose chain a release that ignores that finds no full copy.
	movedFormat = 3
	// partsFormat is that of a backup with a disk in parts.
	partsFormat = 4
	// maxManifest leaves room for the largest UEFI variable store, that of Arm with 64 MiB.
	maxManifest = 96 << 20
	// maxEntry limits the JSON of the part that the record keeps.
	maxEntry = 64 << 10
	// maxPartsEntry is maxEntry for a backup with parts, of which a disk may have a thousand.
	maxPartsEntry = 4 << 20
)

// Manifest describes a backup to a fleet that has never known its instance.
type Manifest struct {
	Cluster string       `json:"cluster"`
	Fleet   string       `json:"fleet"`
	Mode    state.Mode   `json:"mode"`
	Backup  state.Backup `json:"backup"`
	// Firmware holds the UEFI variables, and Document the state.Found.Document of an adopted guest.
	Firmware []byte `json:"firmware,omitempty"`
	Document []byte `json:"document,omitempty"`
	TPM      []byte `json:"tpm,omitempty"` // its state; the guest's properties have its version
}

// envelope is the file of a manifest. The checksum is that of the manifest's JSON without white space.
type envelope struct {
	Format   int             `json:"format"`
	SHA256   string          `json:"sha256"`
	Manifest json.RawMessage `json:"manifest"`
}

var validID = lazy.Regexp(`^[a-z0-9][a-z0-9-]{0,40}-\d{8}T\d{6}Z-[a-z2-7]{10}$`)

func manifestFile(id string) string { return prefix + id + ".json" }

// IDs returns, in order, the backups whose manifests are in a result of Store.List.
func IDs(files map[string]int64) (all []string) {
	for name := range files {
		if id := strings.TrimSuffix(strings.TrimPrefix(name, prefix), ".json"); name == manifestFile(id) &&
			validID().MatchString(id) {
			all = append(all, id)
		}
	}
	slices.Sort(all)
	return all
}

// WriteManifest completes a backup whose disks are in the store.
func WriteManifest(ctx context.Context, s Store, m Manifest) error {
	m.Backup.Store = state.BackupStore{} // The files may be copied to any other place.
	body, err := json.Marshal(m)
	if err != nil {
		return err
	}
	e := envelope{format, fmt.Sprintf("%x", sha256.Sum256(body)), body}
	if m.Backup.IsPlain() {
		e.Format = plainFormat
	}
	if m.Backup.HasMovedDisk() {
		e.Format = movedFormat
	}
	if m.Backup.HasParts() {
		e.Format = partsFormat
	}
	text, err := json.MarshalIndent(e, "", "  ")
	if err != nil {
		return err
	}
	err = s.Put(ctx, manifestFile(m.Backup.ID), func(w io.Writer) error {
		_, err := w.Write(append(text, '\n'))
		return err
	})
	if err == nil {
		_, err = ReadManifest(ctx, s, m.Backup.ID)
	}
	return err
}

// ReadManifest reads the manifest of a backup.
func ReadManifest(ctx context.Context, s Store, id string) (m *Manifest, err error) {
	var text []byte
	err = pipe(func(w io.Writer) error { return s.Get(ctx, manifestFile(id), w) }, func(r io.Reader) (err error) {
		if text, err = io.ReadAll(io.LimitReader(r, maxManifest)); len(text) == maxManifest {
			return fmt.Errorf("%w: %s is too long", ErrDamaged, manifestFile(id))
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if m, err = parseManifest(text); err == nil && m.Backup.ID != id {
		err = errors.New("it is that of another backup")
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrDamaged, manifestFile(id), err)
	}
	return m, nil
}

func parseManifest(text []byte) (*Manifest, error) {
	var e envelope
	if err := json.Unmarshal(text, &e); err != nil {
		return nil, err
	}
	if e.Format < format || e.Format > partsFormat {
		return nil, fmt.Errorf("it has format %d, and this novaplan knows %d", e.Format, partsFormat)
	}
	var body bytes.Buffer
	if json.Compact(&body, e.Manifest) != nil || fmt.Sprintf("%x", sha256.Sum256(body.Bytes())) != e.SHA256 {
		return nil, errors.New("it has another checksum")
	}
	var m Manifest
	if err := json.Unmarshal(body.Bytes(), &m); err != nil {
		return nil, err
	}
	return &m, checkEntry(&m.Backup)
}

// isInvalid reports whether a part from a store is empty, or could name any other file than one of a backup.
func isInvalid(p state.BackupPart) bool {
	id, number, _ := strings.Cut(p.Stem, ".")
	return !validID().MatchString(id) || number == "" || strings.Trim(number, "0123456789-") != "" || p.FileBytes <= 0
}

// checkEntry validates an entry from a store before it reaches the record or a file name.
func checkEntry(b *state.Backup) error {
	address, err := spec.ParseAddress(string(b.Instance))
	entry, _ := json.Marshal(b)
	switch {
	case !validID().MatchString(b.ID), b.Parent != "" && !validID().MatchString(b.Parent):
		return errors.New("it has an invalid ID")
	case err != nil || address != b.Instance,
		address.Kind() != "instance" && address.Kind() != "volume" || b.UUID == "":
		return errors.New("it names no instance")
	case len(entry) > maxPartsEntry, len(entry) > maxEntry && !b.HasParts():
		return errors.New("it is too long")
	case len(b.Disks) == 0 || slices.ContainsFunc(b.Disks, func(d state.BackupDisk) bool {
		return d.Name == "" || d.Bytes <= 0 || d.FileBytes <= 0 || d.Incremental && b.Parent == "" ||
			slices.ContainsFunc(d.Parts, isInvalid)
	}):
		return errors.New("its list of disks is invalid")
	}
	return nil
}
