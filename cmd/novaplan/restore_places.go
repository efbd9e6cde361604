package main

import (
	"cmp"
	"errors"
	"slices"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// backupPlace is what one scan reads.
type backupPlace struct {
	name string       // as -from takes it
	host spec.Address // that has it, if it is a local pool
}

func (p backupPlace) String() string {
	if p.host != "" {
		return p.name + " of " + string(p.host)
	}
	return p.name
}

// checkPlace refuses a place that is neither a pool nor a bucket, and that the language would refuse as a folder.
func checkPlace(place string) error {
	if a, err := spec.ParseAddress(place); err == nil && (a.Kind() == "pool" || a.Kind() == "bucket") {
		return nil
	}
	return lang.CheckFolderMeant(place)
}

// listPlaces returns the places that the backup blocks of a spec name. Those that get only copies come last, because a
// restore reads a backup where it was found first.
func listPlaces(s *spec.Spec) (places []backupPlace) {
	var blocks []*spec.Backup
	for i := range s.Instances {
		blocks = append(blocks, s.Instances[i].Backup)
	}
	for i := range s.Volumes {
		blocks = append(blocks, s.Volumes[i].Backup)
	}
	blocks = slices.DeleteFunc(blocks, func(b *spec.Backup) bool { return !b.HasPlace() })
	add := func(p backupPlace) {
		if p.name != "" && !slices.Contains(places, p) {
			places = append(places, p)
		}
	}
	for _, b := range blocks {
		if !slices.ContainsFunc(s.Pools, func(p spec.Pool) bool { return p.Address == b.Pool && !p.Shared }) {
			add(backupPlace{name: cmp.Or(string(b.Pool), string(b.Bucket), b.Folder)})
			continue
		}
		for i := range s.Hosts {
			add(backupPlace{string(b.Pool), s.Hosts[i].Address})
		}
	}
	for _, b := range blocks {
		add(backupPlace{name: string(b.CopyTo)})
	}
	return places
}

// scanAll scans the places, and warns of those that fail. Whether the others have enough is for the plan to say.
func (r *restoreCommand) scanAll(places []backupPlace) error {
	var failed []string
	for _, p := range places {
		if r.excludes(p) {
			failed = append(failed, p.String())
			continue
		}
		r.c.Notef("\nLooking for backups in %s.", p)
		switch err := r.scanPlace(p); {
		case errors.Is(err, cli.ExitCode(cli.ExitFailure)): // The scan has printed why.
			failed = append(failed, p.String())
		case err != nil:
			return err
		}
	}
	if len(failed) > 0 {
		r.c.Warnf("empty or not read: %s.\n", phrase.List(failed, len(failed)))
	}
	return nil
}

// excludes reports whether -exclude names a place or its host.
func (r *restoreCommand) excludes(p backupPlace) bool {
	return slices.ContainsFunc(r.flags.Exclude, func(a string) bool {
		return a == p.name || p.host != "" && spec.Address(a).Covers(p.host)
	})
}

// scanPlace also tells the record whose backups are looked for, so that no apply creates those empty if the scan fails.
func (r *restoreCommand) scanPlace(p backupPlace) error {
	scanner := *r.backupCommand
	s := r.at.Spec
	for b := range (&spec.Spec{Instances: s.Instances, Volumes: s.Volumes}).Heads() {
		scanner.flags.Awaited = append(scanner.flags.Awaited, string(b.Address))
	}
	scanner.flags.Exclude, scanner.host = nil, string(p.host)
	return scanner.scan(p.name)
}
