package fleetconfig

import (
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/archive"
	"github.com/novaplan/novaplan/internal/durable"
)

// sinceFile, in the data folder, has the Unix time since which the member saves archives without a block of its own.
const sinceFile = "archives-since"

// adaptSchedule returns the fleet's schedule as this member carries it out. It deletes no archive that the member's own
// block keeps. Without such a block, it deletes none from before: nobody knows how long those were meant to stay.
func (k *Keeper) adaptSchedule(fleet archive.Schedule) archive.Schedule {
	own, path := k.file.Archive, filepath.Join(k.file.DataDir, sinceFile)
	if own != nil {
		k.archivesSince = 0
		_ = os.Remove(path) // It is rarely there.
	}
	switch {
	case !k.hasCaughtUp: // The first archive must have the blocks that are about to be published.
		return archive.Schedule{}
	case fleet.Dir == "" && k.file.KeepsArchives:
		return k.file.LocalArchives()
	case fleet.Dir == "":
		return archive.Schedule{}
	case own == nil:
		if k.archivesSince == 0 {
			k.archivesSince = loadSince(path)
		}
		fleet.SpareBefore = k.archivesSince
		return fleet
	case own.Interval > fleet.Interval: // As many archives reach less far back.
		fleet.KeepDaily = max(fleet.KeepDaily, int(float64(own.Keep)*own.Interval.Hours()/24)+1)
	}
	fleet.Dir = own.Dir // Another member's folder may not exist on this machine.
	fleet.Keep, fleet.KeepDaily = max(fleet.Keep, own.Keep), max(fleet.KeepDaily, own.KeepDaily)
	return fleet
}

// loadSince returns the time in a sinceFile, which it writes if there is none.
func loadSince(path string) int64 {
	data, _ := os.ReadFile(path)
	since, err := strconv.ParseInt(string(data), 10, 64)
	if err != nil {
		since = time.Now().Unix()
		_ = durable.WriteFile(path, strconv.AppendInt(nil, since, 10)) // Without it, the next start spares more.
	}
	return since
}
