package fitness

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/internal/platform"
)

// The thresholds of a Disk. A server starts only with 24 MiB, and keeps two snapshots of the record while it writes a
// third.
const (
	leastBytes = 64 << 20
	ampleBytes = 1536 << 20 // The tenants' uploads and downloads leave at least this.

	leastFiles, ampleFiles = 100, 10_000
)

// Disk judges the room at one place to which a server writes.
type Disk struct {
	Holds   string // a noun for what the server writes there
	IsVital bool   // the server ends if it can't write there

	wasLow bool
}

// Judge returns a line for a Check if the room is low. snapshot is the size of a snapshot of the record, in bytes.
func (d *Disk) Judge(dir string, room platform.Room, snapshot int64) []string {
	least, wanted := leastBytes+2*snapshot, max(3*snapshot, min(room.Size/10, ampleBytes))
	if d.IsVital {
		wanted = max(wanted, least+leastBytes+snapshot)
	}
	wantedFiles := min(room.Files/10, ampleFiles)
	enough, enoughFiles := wanted*5/4, wantedFiles*5/4
	if d.wasLow { // A disk that hovers at the threshold is told of once.
		wanted, wantedFiles = enough, enoughFiles
	}
	var has, needs string
	switch {
	case room.Size > 0 && room.Free < wanted: // Some network file systems tell no sizes.
		has, needs = phrase.Bytes(room.Free)+" of "+phrase.Bytes(room.Size), phrase.Bytes(enough)
	case room.FreeFiles < wantedFiles:
		has, needs = fmt.Sprint(room.FreeFiles, " inodes"), fmt.Sprint(enoughFiles, " inodes")
	}
	d.wasLow = has != ""
	if !d.wasLow {
		return nil
	}
	line := fmt.Sprintf("the disk of %s, in %s, has only %s free", d.Holds, dir, has)
	if d.IsVital && (room.Free < least || room.Files > 0 && room.FreeFiles < leastFiles) {
		line = WithSeverity(wire.SeverityCritical, line+"; when it is full, the server ends and can't start again")
	}
	return []string{line + "\nenlarge that disk, or delete other files there, until more than " + needs + " are free"}
}
