package docs

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

// traitRows has, for each trait, the title of its row and what a user gets with and without it.
var traitRows = map[string][3]string{
	"Format":           {"format of disks"},
	"Overlays":         {"backups", "incremental", "incremental; unencrypted ones into a pool are full after a restart"},
	"Files":            {"config drives and backups' files", "in the pool", "in a directory"},
	"Clones":           {"a new root disk", "shares the cached image", "is a full copy"},
	"Thin":             {"a disk takes room", "as it is written", "at once; no overcommit"},
	"Grows":            {"growing a disk", "by `apply`", "by a command that `plan` prints"},
	"Locks":            {"a second writer is kept out by", "QEMU's lock, and fencing", "fencing"},
	"WriteTimes":       {"writes to a stopped guest's disk are noticed", "from any program", "only if the guest was started"},
	"InstantSnapshots": {"a snapshot lies", "inside its volume", "in a file or a volume of its own"},
	"Arbitrates":       {"disks of a shared pool are created", "by all hosts at once", "by one host at a time"},
	"Networked":        {"a plan measures", "only the pool", "each disk"},
}

// TestGeneratedTraits checks the table of docs/hosts/storage.md against the traits of the types of pools.
func TestGeneratedTraits(t *testing.T) {
	table := "\n| |"
	for _, kind := range spec.PoolTypes() {
		table += fmt.Sprintf(" `%s` |", kind)
	}
	table += "\n|---|" + strings.Repeat("---|", len(spec.PoolTypes()))
	for trait := range reflect.TypeFor[spec.PoolTraits]().Fields() {
		row, ok := traitRows[trait.Name]
		if !ok {
			t.Errorf("add %s to traitRows", trait.Name)
		}
		table += "\n| " + row[0] + " |"
		for _, kind := range spec.PoolTypes() {
			cell := reflect.ValueOf(kind.Traits()).FieldByIndex(trait.Index).Interface()
			if has, ok := cell.(bool); ok {
				cell = map[bool]string{true: row[1], false: row[2]}[has]
			}
			table += fmt.Sprintf(" %s |", cell)
		}
	}
	checkGenerated(t, "docs/hosts/storage.md", table+"\n")
}
