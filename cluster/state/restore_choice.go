package state

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// BackupCandidate holds the attributes by which a backup is chosen. Clients make it of a status.
type BackupCandidate struct {
	ID       string
	Instance spec.Address
	UUID     string
	At       time.Time
	Origin   *BackupOrigin // nil for the fleet's own
	Places   []string      // see BackupStore.String
	Flaw     string        // why it can't be restored
}

// BackupQuery says which backup a restore is to bring back.
type BackupQuery struct {
	Fleet    string // the name of the fleet that restores
	Instance spec.Address
	UUID     string // of the instance; "" if it doesn't exist
	ID       string // "" for the newest
	Place    string // "" for any
	// Revived says that the instance was created from another fleet's backup, and has kept its UUID.
	Revived bool
}

// Concerns reports whether q may mean the backup with that ID, of the instance with that address and UUID.
func (q BackupQuery) Concerns(id string, instance spec.Address, uuid string) bool {
	return id == q.ID || q.ID == "" && (uuid == q.UUID || instance == q.Instance)
}

// ChoiceError says why no backup is chosen.
type ChoiceError struct {
	Why     string // a clause
	Choices []string
}

// Choose returns the backup that q selects, and notes about skipped candidates. Without an ID that is the newest
// without a flaw, of the only fleet that can be meant.
func (q BackupQuery) Choose(all []BackupCandidate) (chosen BackupCandidate, notes []string, err *ChoiceError) {
	all = slices.DeleteFunc(slices.Clone(all), func(b BackupCandidate) bool {
		return !q.Concerns(b.ID, b.Instance, b.UUID) || q.Place != "" && !slices.Contains(b.Places, q.Place)
	})
	if len(all) == 0 {
		return chosen, nil, q.notFound()
	}
	slices.SortFunc(all, func(a, b BackupCandidate) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(b.ID, a.ID)) })
	meant := all
	if q.ID == "" {
		if meant, err = q.ofOneFleet(groupByFleet(all)); err != nil {
			return chosen, nil, err
		}
		notes = q.noteLostFleet(all, meant[0])
	}
	isEarlier := func(b BackupCandidate) bool { return b.UUID != q.UUID }
	if own := slices.DeleteFunc(slices.Clone(meant), isEarlier); len(own) > 0 && len(own) < len(meant) {
		meant, notes = own, append(notes, "there are also backups of an earlier instance at its address")
	}
	for _, b := range meant {
		if b.Flaw == "" {
			return b, notes, nil
		}
		notes = append(notes, fmt.Sprintf("%s is newer, but %s", b.ID, b.Flaw))
	}
	return chosen, nil, &ChoiceError{meant[0].Flaw, []string{
		"Choose another with -backup, or mend the files and verify them again.",
	}}
}

// noteLostFleet names the newest backup of a fleet of the same name, if this fleet's own is preferred to it. The own
// one may be of a blank guest that an apply has made in place of the lost one.
func (q BackupQuery) noteLostFleet(newestFirst []BackupCandidate, preferred BackupCandidate) []string {
	at := slices.IndexFunc(newestFirst, func(b BackupCandidate) bool {
		return b.Origin != nil && b.Origin.Fleet == q.Fleet && b.UUID != preferred.UUID && b.Flaw == ""
	})
	if at < 0 || preferred.Origin != nil {
		return nil
	}
	lost := newestFirst[at]
	return []string{fmt.Sprintf("%s had another %s; if its data is wanted, add -backup %s",
		lost.Origin, q.Instance, lost.ID)}
}

func (q BackupQuery) notFound() *ChoiceError {
	why := "there is no backup " + cmp.Or(q.ID, "that is called, or is of, "+string(q.Instance))
	if q.Place != "" {
		why += " in " + q.Place
	}
	return &ChoiceError{why, []string{
		"`novaplan backup list` shows what there is, and backup scan adds those of a folder or pool.",
	}}
}

// groupByFleet keeps the order of backups. Where their fleet is unknown, each instance counts as one.
func groupByFleet(all []BackupCandidate) (groups [][]BackupCandidate) {
	key := func(b BackupCandidate) string {
		if b.Origin == nil {
			return ""
		}
		return cmp.Or(b.Origin.Cluster, b.UUID)
	}
	for _, b := range all {
		at := slices.IndexFunc(groups, func(g []BackupCandidate) bool { return key(g[0]) == key(b) })
		if at < 0 {
			at, groups = len(groups), append(groups, nil)
		}
		groups[at] = append(groups[at], b)
	}
	return groups
}

// ofOneFleet returns the group of this fleet, or else of a lost one with the same name. If the user has named a place
// that has both, either may be meant. A differently named fleet is taken only for an instance that doesn't exist.
func (q BackupQuery) ofOneFleet(groups [][]BackupCandidate) ([]BackupCandidate, *ChoiceError) {
	var own, forebears, namesakes [][]BackupCandidate
	for _, g := range groups {
		switch origin := g[0].Origin; {
		case origin == nil:
			own = append(own, g)
		case q.Revived && g[0].UUID == q.UUID:
			forebears = append(forebears, g)
		case origin.Fleet == q.Fleet && (q.Fleet != "default" || q.Place != "" || q.UUID == ""):
			namesakes = append(namesakes, g)
		}
	}
	if len(own) == 0 {
		own = forebears
	}
	meant := own
	if len(own) == 0 || q.Place != "" {
		meant = append(own, namesakes...)
	}
	if len(meant) == 0 && q.UUID == "" {
		meant = groups
	}
	if len(meant) == 1 {
		return meant[0], nil
	}
	err := &ChoiceError{Why: strconv.Itoa(len(groups)) + " fleets have backups of " + string(q.Instance),
		Choices: []string{"Say which to take. The newest of each fleet is:"}}
	if len(meant) == 0 {
		err.Why = "this fleet has no backup of it, and another fleet's is taken only by its ID"
	}
	for _, g := range groups {
		b := g[max(0, slices.IndexFunc(g, func(b BackupCandidate) bool { return b.Flaw == "" }))]
		err.Choices = append(err.Choices, fmt.Sprintf("  -backup %s  of %s", b.ID, b.Origin))
	}
	return nil, err
}
