package specdir

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/durable"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/spec"
)

// CatalogFunc returns the fleet's shared blocks, as made by stack.Catalog, or nil if they aren't known. It is called at
// most once for an evaluation, and only if the folder needs it.
//
// An error ends the evaluation of a tenant's folder. Any other folder is still evaluated, with the catalog that came
// with the error, if any.
type CatalogFunc func(context.Context) (*spec.Spec, error)

// catalogLookup is the use of a CatalogFunc in one evaluation.
type catalogLookup struct {
	fetch CatalogFunc // may be nil
	asked bool
	spec  *spec.Spec
	err   error
}

// get returns the catalog. After an error it returns a stand-in, with which a tenant's folder is recognized as one.
func (l *catalogLookup) get(ctx context.Context) *spec.Spec {
	if !l.asked && l.fetch != nil {
		l.asked = true
		l.spec, l.err = l.fetch(ctx)
		if l.err != nil {
			l.spec = cmp.Or(l.spec, emptyCatalog())
		}
	}
	return l.spec
}

func emptyCatalog() *spec.Spec { return &spec.Spec{Stack: spec.DefaultStack} }

// KeptCatalog is the catalog with which a folder was last planned.
type KeptCatalog struct {
	At      time.Time  `json:"at"`
	Stack   string     `json:"stack"` // the folder's
	Encoded *wire.Spec `json:"catalog"`
	Spec    *spec.Spec `json:"-"`
}

// keptCatalogPath is beside where a local record would be. A record is recognized by its version file.
func keptCatalogPath(dir string) string { return filepath.Join(dir, ".novaplan", "catalog.json") }

// ReadKeptCatalog returns the catalog that is kept in dir. Its Spec is nil if there is none, or if it is damaged.
func ReadKeptCatalog(dir string) KeptCatalog {
	var kept KeptCatalog
	data, err := os.ReadFile(keptCatalogPath(dir))
	if err != nil || json.Unmarshal(data, &kept) != nil || kept.Encoded == nil {
		return KeptCatalog{}
	}
	kept.Spec, err = api.DecodeSpec(kept.Encoded)
	if err != nil {
		return KeptCatalog{}
	}
	return kept
}

// keep stores the catalog that a valid folder was evaluated with, if the loader is to.
func (l *Loader) keep(dir, stack string, lookup *catalogLookup) {
	if l.KeepCatalog && lookup.spec != nil && lookup.err == nil {
		_ = writeKeptCatalog(dir, stack, lookup.spec) // A read-only folder does without.
	}
}

func writeKeptCatalog(dir, stack string, catalog *spec.Spec) error {
	encoded, err := api.EncodeSpec(catalog)
	if err != nil {
		return err
	}
	data, err := json.Marshal(KeptCatalog{At: time.Now().UTC(), Stack: stack, Encoded: encoded})
	if err != nil {
		return err
	}
	path := keptCatalogPath(dir)
	if err := os.Mkdir(filepath.Dir(path), 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	ignore := filepath.Join(filepath.Dir(path), ".gitignore")
	if _, err := os.Lstat(ignore); err != nil {
		if err := durable.WriteFile(ignore, []byte("*\n")); err != nil {
			return err
		}
	}
	return durable.WriteFile(path, data)
}
