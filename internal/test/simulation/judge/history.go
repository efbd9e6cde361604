package judge

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"strings"
	"time"
)

// Time is the true time since the beginning of a history, whatever any member's clock says.
type Time = time.Duration

// Never is later than any event.
const Never Time = math.MaxInt64

// Event is one atomic change of the hosts or of the record. It has the new state of each object that has changed.
type Event struct {
	At Time
	Cause

	Domains []Domain `json:",omitempty"`
	Files   []File   `json:",omitempty"`

	Holdings []Holding `json:",omitempty"`
	Copies   []Copy    `json:",omitempty"`
	Consents []Consent `json:",omitempty"`

	// Retention, unless it is zero, is from now on the shortest time for which the spec lets the trash keep a disk.
	Retention time.Duration `json:",omitempty"`
}

// Cause says who has made a change. It is zero for faults, and for ordinary changes of the record.
type Cause struct {
	Member string `json:",omitempty"` // that has sent a call
	Call   string `json:",omitempty"` // its name, which only findings show
	Sent   Time   `json:",omitempty"` // a call may take effect long after that
	ByHand bool   `json:",omitempty"`
	// IsDisaster is set if the simulation itself destroys files, or replaces the record by an old one.
	IsDisaster bool `json:",omitempty"`
	// Writer is the host and UUID of the guest that has written to its disks; see Domain.Key.
	Writer string `json:",omitempty"`
}

// Data holds a value for each block of a disk, or 0 for one that was never written. Values only grow, so data tells
// its disk and its age.
type Data [8]uint32

// Place is the path of a file on a host. A file in a shared pool has no Host, and is found from any.
type Place struct {
	Host string `json:",omitempty"`
	Path string `json:",omitempty"`
}

func (p Place) String() string { return strings.TrimPrefix(p.Host+":"+p.Path, ":") }

// File is a file or a device.
type File struct {
	Place
	Backing string `json:",omitempty"`
	Blocks  Data   `json:",omitzero"` // without those of its backing files
	IsGone  bool   `json:",omitempty"`
}

// DiskID identifies a disk, whichever file holds it: the UUID of its guest or volume, a slash, and its role.
type DiskID string

// Owner returns the UUID of the disk's guest or volume.
func (id DiskID) Owner() string {
	owner, _, _ := strings.Cut(string(id), "/")
	return owner
}

// Disk says where the content of a disk is: in a file, or else in Data.
type Disk struct {
	ID DiskID `json:",omitempty"`
	Place
	Layer string `json:",omitempty"` // the path of a file whose own blocks lie over that file's
	Data  Data   `json:",omitzero"`
	// IsSpare is set if the record names the file, but doesn't say that it is needed.
	IsSpare bool `json:",omitempty"`
}

// Power is what a domain does.
type Power string

// A guest executes while it is Running or Paused. One that storage has shut out counts as Off.
const (
	Gone    Power = ""
	Off     Power = "off"
	Running Power = "running"
	Paused  Power = "paused"
)

// Domain is a guest's domain on one host.
type Domain struct {
	Host, UUID string
	Name       string `json:",omitempty"`
	Address    string `json:",omitempty"` // of its instance, if it has a stamp
	Power      Power  `json:",omitempty"`
	Boots      int    `json:",omitempty"` // a live migration keeps the count
	IsEnding   bool   `json:",omitempty"` // it has noticed its power button
	Disks      []Disk `json:",omitempty"`
	// Firmware has the state of each part, such as the TPM. A state begins with all those that it descends from.
	Firmware map[string]string `json:",omitempty"`
}

// Key identifies the domain in a history.
func (d *Domain) Key() string { return d.Host + "/" + d.UUID }

func (d *Domain) executes() bool { return d.Power == Running || d.Power == Paused }

func (d *Domain) String() string { return d.Name + " on " + d.Host }

// Holding is a row of the record that keeps files, such as an instance, a volume or an entry of the trash.
type Holding struct {
	Name   string
	Owners []string `json:",omitempty"` // the UUIDs of its guest and volumes
	// Disks have an ID if the record says that they are that disk now.
	Disks []Disk `json:",omitempty"`
	// Expires is zero outside the trash. IsPurged is set once the record has somebody's word to delete it earlier.
	Expires  Time `json:",omitempty"`
	IsPurged bool `json:",omitempty"`
	// IsFrozen is set if the record says that it doesn't know where the guest is.
	IsFrozen bool `json:",omitempty"`
	IsGone   bool `json:",omitempty"`
}

// Copy is a row of the record that claims to have disks as they were at one instant: a backup, a snapshot, a replica,
// or the disks that are kept for a revert.
type Copy struct {
	Name  string
	Class string `json:",omitempty"` // the name under which it is counted
	// Owner is the UUID of the guest whose operations may turn the files into its disks, if there is one.
	Owner       string `json:",omitempty"`
	Disks       []Disk `json:",omitempty"`
	From, Until Time   `json:",omitempty"` // the instant lies between them
	IsGone      bool   `json:",omitempty"`
}

// Consent is what somebody has approved for a guest and its volumes. It holds from its first event until one with an
// Outcome, and for all calls that were sent meanwhile.
type Consent struct {
	Name   string
	Owners []string `json:",omitempty"` // UUIDs

	Interrupts bool `json:",omitempty"` // the guest may be paused, stopped and restarted
	Pauses     bool `json:",omitempty"`
	Moves      bool `json:",omitempty"` // it may go on running on another host
	// InterruptsFrom, unless it is zero, is Interrupts for a guest that was started at that time or later. A plan
	// speaks only of the guests that ran when it looked.
	InterruptsFrom Time `json:",omitempty"`

	// Replaces has the disks that get other content, and where that is when the consent begins.
	Replaces []Disk `json:",omitempty"`
	// Detaches has the disks that a running guest may lose.
	Detaches []DiskID `json:",omitempty"`
	// GivesUp has the disks that go to the trash, besides the replaced ones.
	GivesUp []DiskID `json:",omitempty"`
	// GivesBack is set if the files are no longer novaplan's afterwards.
	GivesBack bool `json:",omitempty"`

	// Rewinds and Resets have the parts of the firmware that may get an earlier state of theirs, or any state.
	Rewinds []string `json:",omitempty"`
	Resets  []string `json:",omitempty"`

	Outcome Outcome `json:",omitempty"`
}

// Outcome says how approved work has ended.
type Outcome string

// Work that has Failed may be undone, or done in part.
const (
	Succeeded Outcome = "succeeded"
	Failed    Outcome = "failed"
)

// Write stores a history, with one line of JSON for each event.
func Write(w io.Writer, history []Event) error {
	out := json.NewEncoder(w)
	for i := range history {
		if err := out.Encode(&history[i]); err != nil {
			return err
		}
	}
	return nil
}

// Read is the inverse of Write.
func Read(r io.Reader) (history []Event, err error) {
	in := json.NewDecoder(r)
	in.DisallowUnknownFields()
	for {
		var e Event
		if err := in.Decode(&e); err == io.EOF {
			return history, nil
		} else if err != nil {
			return nil, fmt.Errorf("line %d is no event of a history: %w", len(history)+1, err)
		}
		history = append(history, e)
	}
}
