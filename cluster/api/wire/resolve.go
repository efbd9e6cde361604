package wire

import "time"

// ResolveRequest asks for the copies of an instance, or to keep one of them.
type ResolveRequest struct {
	Address string `json:"address"`
	Keep    string `json:"keep,omitempty" doc:"the name of the copy to keep; without it, no guest or disk is changed"`
	Digest  string `json:"digest,omitempty" doc:"of the copies as they were shown; needed with keep"`
	By      string `json:"by,omitempty"`
}

// Copies is what the hosts have of an instance.
type Copies struct {
	Address string `json:"address"`
	// Why says what there is to resolve. If it is empty, no copy can be chosen.
	Why       string `json:"why,omitempty"`
	Operation string `json:"operation,omitempty"` // the ID of the open operation, which the choice ends
	Verdict   string `json:"verdict,omitempty"`   // a sentence on which copy has the guest's last writes
	Copies    []Copy `json:"copies"`
	// Obstacles keep every copy from being chosen. Each names its remedy.
	Obstacles []string `json:"obstacles,omitempty"`
	Digest    string   `json:"digest"`
	Kept      string   `json:"kept,omitempty"` // the name of the copy that this request has kept
	// Reverts are the names in the trash of the complete copies that this request has discarded.
	Reverts []string `json:"reverts,omitempty"`
}

// Copy is one set of disks with which a guest could go on, on one host.
type Copy struct {
	// Name is that of the host, with a suffix if the host has several copies, or else NoCopy. ID always has the suffix.
	Name   string `json:"name"`
	ID     string `json:"id"`
	Host   string `json:"host,omitempty"`
	Origin string `json:"origin"` // a phrase on where it comes from
	// Domain is the power state of the domain that has these disks, "none", or "unknown" on a fenced host.
	Domain    string     `json:"domain"`
	Integrity string     `json:"integrity" enum:"complete,unknown,incomplete"`
	Newest    bool       `json:"newest,omitempty"` // the guest is known to have used it last
	Files     []CopyFile `json:"files,omitempty"`
	Refusal   string     `json:"refusal,omitempty"` // why it can't be kept
	Effects   []string   `json:"effects,omitempty"` // what keeping it does, in sentences
}

// NoCopy is the name of the choice that keeps no copy. It is offered if none is complete.
const NoCopy = "none"

// The values of Copy.Integrity.
const (
	CopyComplete   = "complete"
	CopyUnknown    = "unknown"
	CopyIncomplete = "incomplete"
)

// CopyFile is one disk of a copy.
type CopyFile struct {
	Role    string    `json:"role"`
	Path    string    `json:"path"`
	Missing bool      `json:"missing,omitempty"`
	Written time.Time `json:"written,omitzero"` // by the clock of its storage, if that keeps such times
}

// Find returns the copy with a name or an ID, or nil.
func (c *Copies) Find(name string) *Copy {
	for i := range c.Copies {
		if c.Copies[i].Name == name || c.Copies[i].ID == name {
			return &c.Copies[i]
		}
	}
	return nil
}
