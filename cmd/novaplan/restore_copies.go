package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
)

// restoreCopies restores the guests that words stand for into new ones, one after the other. It replaces nothing.
func (r *restoreCommand) restoreCopies(words []string) error {
	if r.request.From != "" {
		if err := r.scan(r.request.From); err != nil {
			return err
		}
	}
	sources, err := r.chooseCopied(words)
	if err != nil {
		return err
	}
	var made, failed []string
	for _, b := range sources {
		one := *r
		one.backupCommand = new(*r.backupCommand)
		switch err := one.restoreCopy(b); {
		case r.cmd.Context().Err() != nil, err != nil && len(sources) == 1:
			return err
		case err == nil:
			made = append(made, string(one.at.Address))
		default:
			if _, isShown := errors.AsType[cli.ExitCode](err); !isShown {
				r.c.PrintError(err)
			}
			failed = append(failed, b.Instance)
		}
	}
	if len(made) > 0 {
		r.c.Notef("\nThe copies are %s. To end the test, remove their restored-*.np.hcl files and apply.",
			phrase.List(made, len(made)))
	}
	if len(failed) > 0 {
		return fmt.Errorf("the restore has failed for %s", phrase.List(failed, len(failed)))
	}
	return nil
}

// chooseCopied returns one backup for each guest or volume that the words stand for.
func (r *restoreCommand) chooseCopied(words []string) (sources []wire.Backup, err error) {
	all, err := r.find(slices.Clone(words))
	if err == nil {
		err = r.refresh()
	}
	if err != nil {
		return nil, err
	}
	for _, b := range all {
		ask, at := r.request, r.at
		at.Address = spec.Address(b.Instance)
		if slices.Contains(words, b.ID) {
			ask.Name = b.ID
		} else if slices.ContainsFunc(sources, func(o wire.Backup) bool { return o.Instance == b.Instance }) {
			continue
		}
		chosen, notes, err := chooseBackup(ask, at)
		if err != nil {
			return nil, err
		} else if chosen.Instance != b.Instance && at.Address.Kind() == "instance" {
			return nil, fmt.Errorf("%s is no backup of %s; to copy certain backups, name only their IDs", chosen.ID, b.Instance)
		}
		for _, note := range notes {
			r.c.Warnf("%s", note)
		}
		chosen.Instance = b.Instance
		sources = append(sources, chosen)
	}
	return sources, nil
}

// refresh reads the folder and the fleet.
func (r *restoreCommand) refresh() (err error) {
	if err = r.load(); err == nil {
		r.at.Status, err = r.status(r.cmd.Context(), wire.BackupFilter{NoSnapshots: true})
	}
	return err
}

func (r *restoreCommand) restoreCopy(b wire.Backup) error {
	if err := r.refresh(); err != nil {
		return err
	}
	of := spec.Address(b.Instance).Local()
	r.at.Address = unusedAddress(r.at, of.Kind(), copyLabel(of))
	r.request.Instance, r.request.Name = string(r.at.Address), b.ID
	r.isFresh = true
	if of.Kind() == "volume" {
		r.request.Disk = string(of)
	}
	if len(r.at.Spec.Pools) > 1 && r.at.Pool == "" {
		r.at.Pool = r.at.poolOf(of)
	}
	return r.createAndRestore()
}

// copyLabel returns the label for a copy, such as web-0-copy for instance.web[0].
func copyLabel(of spec.Address) string {
	words := strings.FieldsFunc(string(of), func(c rune) bool {
		return !(c == '_' || c == '-' || '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z')
	})
	words = slices.DeleteFunc(words, func(word string) bool { return word == of.Kind() || word == spec.ModuleKind })
	return strings.Join(append(words, "copy"), "-")
}

// poolOf returns the pool that the folder names for a guest or a volume, or "".
func (at restoreTarget) poolOf(a spec.Address) (pool spec.Address) {
	at.Address = a
	if in := at.Block(); in != nil {
		pool = in.Pool
	} else if v := at.volume(); v != nil {
		pool = v.Pool
	}
	if pool.Module() != "" {
		return ""
	}
	return pool.Local()
}
