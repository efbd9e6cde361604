package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/durable"
)

// identity is a member's persistent state outside the log, stored in the file "member".
type identity struct {
	ID string `json:"id"`
	// Group is a random name for the cluster that this member belongs to, or "" before it has joined one. It survives a
	// restore of the record. It never changes once set, which keeps a member from voting in two clusters, and a wiped
	// member from voting before it is readmitted.
	Group string `json:"group,omitempty"`
	// Begun is set once there is a log. If the log is missing later, the member's votes and promises are lost too.
	Begun bool `json:"begun,omitempty"`
	// Removed says that an operator took this member out of its cluster.
	Removed bool `json:"removed,omitempty"`
}

func (f folder) identityPath() string { return f.path("member") }

// readIdentity returns the identity of the folder's member, or nil for an embedded record.
func (f folder) readIdentity() (*identity, error) {
	data, err := os.ReadFile(f.identityPath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("record: %w", err)
	}
	id := new(identity)
	if err := json.Unmarshal(data, id); err != nil || id.ID == "" {
		return nil, explainDamage(string(f), fmt.Errorf("%s: %w: %v", f.identityPath(), state.ErrCorrupt, err))
	}
	return id, nil
}

func (f folder) writeIdentity(id identity) error {
	data, err := json.Marshal(id)
	if err != nil {
		return err
	}
	if err := durable.WriteFile(f.identityPath(), append(data, '\n')); err != nil {
		return f.explainWriteError(err)
	}
	return nil
}

// ensureIdentity checks that the folder belongs to the member m, or is embedded if m is nil. It writes the identity of
// a new member.
func (f folder) ensureIdentity(m *Membership) (identity, error) {
	id, err := f.readIdentity()
	if err != nil {
		return identity{}, err
	}
	switch {
	case m == nil && id == nil:
		return identity{}, nil
	case m == nil:
		return identity{}, fmt.Errorf("%s: %w: it belongs to the server %q", f, ErrWrongOwner, id.ID)
	case id == nil && f.hasLog():
		return identity{}, fmt.Errorf("%s: %w: it holds the embedded record of a folder; "+
			"save that to an archive and restore it here into an empty folder", f, ErrWrongOwner)
	case id == nil:
		next := identity{ID: m.ID}
		return next, f.writeIdentity(next)
	case id.ID != m.ID:
		return identity{}, fmt.Errorf("%s: %w: it belongs to the member %q, not %q", f, ErrWrongOwner, id.ID, m.ID)
	case id.Removed:
		return identity{}, explainRemoval(f)
	}
	return *id, nil
}

// hasLog reports whether the folder contains log files.
func (f folder) hasLog() bool {
	entries, err := os.ReadDir(f.walDir())
	return err == nil && len(entries) > 0
}
