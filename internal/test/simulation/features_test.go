package simulation

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"reflect"
	"testing"
)

// features are what the fleet and the faults of a seed have. Each is drawn by itself, so any two meet in some seeds.
type features struct {
	layout       layout
	memberCount  int
	editPercent  int // of the steps, which begin by editing the workload
	chorePercent int // of the steps; without any chores, the workload has no storage
	// snapshotPercent is that of the steps which take, restore or delete a snapshot of one of a few guests.
	snapshotPercent int
	fullEvery       int // with 0, chains of backups are open
	stride          int // the blocks in a part of a backup or a replica; with 0, disks are copied whole
	priorities      int // turns the priorities of the blocks

	hasTenants, isWatched, repairsAll bool
	hasFencing, hasLeases             bool
	hasReplicas, hasHardware          bool
	hasTPMs, hasUEFI                  bool
	isFromNova, importsVolume         bool
	hasAppArmor                       bool // as Debian has it, which forbids commits

	hasAutostart bool

	hasPoolTrouble, hasDeafGuests, hasWipes, hasClockJumps bool
}

// drawFeature returns one of some values. It depends only on the seed and the name, so a new feature changes no other.
func drawFeature[T any](seed uint64, name string, values ...T) T {
	sum := sha256.Sum256(fmt.Append(nil, name, seed))
	return values[binary.BigEndian.Uint64(sum[:])%uint64(len(values))]
}

func drawFeatures(seed uint64) features {
	has := func(name string, tenths int) bool {
		return drawFeature(seed, name, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9) < tenths
	}
	f := features{
		layout:          layouts[seed%uint64(len(layouts))], // So a few seeds in a row have them all.
		memberCount:     drawFeature(seed, "members", 3, 3, 3, 3, 5),
		editPercent:     drawFeature(seed, "edits", 30, 12, 4),
		chorePercent:    drawFeature(seed, "chores", 0, 25, 50, 75),
		snapshotPercent: drawFeature(seed, "snapshots", 0, 0, 25, 70),
		fullEvery:       drawFeature(seed, "full_every", 3, 0, 0, 1),
		stride:          drawFeature(seed, "stride", 0, 2, 3),
		priorities:      drawFeature(seed, "priorities", 0, 1, 2),

		hasTenants: has("tenants", 5), isWatched: has("watcher", 5), repairsAll: has("auto_apply", 5),
		hasFencing: has("fencing", 9), hasLeases: has("leases", 3),
		hasReplicas: has("replicas", 5), hasHardware: has("hardware", 2),
		hasTPMs: has("TPMs", 3), hasUEFI: has("UEFI", 3),
		isFromNova: has("Nova", 2), importsVolume: has("import", 3), hasAppArmor: has("AppArmor", 4),

		hasPoolTrouble: has("pool trouble", 4), hasDeafGuests: has("deaf guests", 4),
		hasWipes: has("wipes", 3), hasClockJumps: has("clock jumps", 2), hasAutostart: has("autostart", 5),
	}
	// novaplan accepts nothing else.
	f.hasLeases = f.hasLeases || f.layout.has(sharedGroup)
	f.hasReplicas = f.hasReplicas && f.layout.local == localFolder
	return f
}

// plainFeatures are those from which a scenario begins.
func plainFeatures() features {
	return features{layout: folders, memberCount: 3, editPercent: 12, hasFencing: true}
}

// TestAnyTwoFeaturesMeet checks that each value of a feature comes with each value of every other.
func TestAnyTwoFeaturesMeet(t *testing.T) {
	type value struct{ feature, value string }
	values, met := map[value]bool{}, map[[2]value]bool{}
	for seed := range uint64(1000) {
		var all []value
		for field, v := range reflect.ValueOf(drawFeatures(seed)).Fields() {
			all = append(all, value{field.Name, fmt.Sprint(v)})
		}
		for _, a := range all {
			values[a] = true
			for _, b := range all {
				met[[2]value{a, b}] = true
			}
		}
	}
	for a := range values {
		for b := range values {
			isRefused := b.feature == "layout" && (a == value{"hasLeases", "false"} || a == value{"hasReplicas", "true"})
			if a.feature < b.feature && !met[[2]value{a, b}] && !isRefused {
				t.Errorf("no seed has %v and %v", a, b)
			}
		}
	}
}
