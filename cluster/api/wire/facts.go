package wire

import (
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
)

// Facts repeat for programs what the details of a change say to people.
type Facts struct {
	Flavor      string `json:"flavor,omitempty" doc:"the name of a new instance's flavor"`
	Undeletable bool   `json:"undeletable,omitempty" doc:"the trash has an earlier object of this address"`
	Snapshot    bool   `json:"snapshot,omitempty" doc:"a scheduled backup is a snapshot in the instance's own pool"`
	Migration   bool   `json:"migration,omitempty" doc:"a confirmation is that of a migration, and not of a resize"`
	Reverts     string `json:"reverts,omitempty" doc:"what is undone: rebuild, restore, resolve or last revert"`

	AddressDetails []string `json:"address_details,omitempty" doc:"the details that name a new instance's IP addresses"`
	TrashPromise   string   `json:"trash_promise,omitempty" doc:"the details' words on how long the trash keeps it"`
}

// KnownFacts returns the facts of a change, also if an older server has planned it.
func (c *Change) KnownFacts() Facts {
	if c.Facts != nil {
		return *c.Facts
	}
	return factsFromOlderServer(c)
}

var olderTrashPromise = lazy.Regexp(`kept in the trash for [\w.]+`)

// factsFromOlderServer reads the facts from the details, as the releases without Facts word them. Those words are
// fixed, so this function must not follow the planner's.
func factsFromOlderServer(c *Change) (f Facts) {
	for i, d := range c.Details {
		if name, ok := strings.CutPrefix(d, "flavor "); ok && f.Flavor == "" {
			f.Flavor = name
		}
		if strings.HasPrefix(d, "address ") {
			f.AddressDetails = append(f.AddressDetails, d)
		}
		if f.TrashPromise == "" && strings.Contains(d, "kept in the trash") {
			f.TrashPromise = olderTrashPromise().FindString(d)
		}
		f.Undeletable = f.Undeletable || c.Reason.Code == "new" && strings.Contains(d, "in the trash")
		f.Snapshot = f.Snapshot || c.Action == "backup" && i == 0 && strings.Contains(d, "copy of its root disk")
		f.Migration = c.Action == "confirm" && strings.HasPrefix(d, "its room on ") // The last detail decides.
	}
	if c.Action == "revert-rebuild" {
		f.Reverts = "rebuild"
		for _, action := range []string{"restore", "resolve", "last revert"} {
			if len(c.Details) > 0 && strings.Contains(c.Details[0], ", before its "+action+";") {
				f.Reverts = action
			}
		}
	}
	return f
}

// IsAboutCluster reports whether the message says that the cluster with an ID owns a host or a guest. An older server
// names the cluster only in the summary.
func (m *Message) IsAboutCluster(id string) bool {
	return id != "" && (m.Cluster == id || m.Cluster == "" && strings.Contains(m.Summary, "cluster "+id))
}

// WasCancelledByHand reports whether the operation was cancelled on purpose, and has ended without being done. An older
// server says so only in the error.
func (o *Operation) WasCancelledByHand() bool {
	return o.ByHand || o.Phase == "cancelled" && strings.HasPrefix(o.Error, "cancelled") ||
		o.Phase == "revoked" && strings.HasPrefix(o.Error, "cancelled by ")
}
