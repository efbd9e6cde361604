package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

// dropKeys removes the old keys from a file unless they are still needed, and saves the previous content as
// FILE.dropped.
func dropKeys(ctx context.Context, c *cli.Context, file string, key *seal.Key, r *rotateFlags) error {
	if key.OlderCount() == 0 {
		return fmt.Errorf("%s: it has no old key to drop", file)
	}
	alone := key.WithoutOlder()
	if !r.force {
		use, err := fetchKeyUse(ctx, c, r.dir)
		if err != nil {
			return err
		}
		if err := checkDrop(alone, use); err != nil {
			return err
		}
		if silent := unhealthyMembers(use.members); len(silent) > 0 {
			c.Notef("Not heard from: %s. Copy the file there before it is started again.", strings.Join(silent, ", "))
		}
		if older := countLostSecrets(alone, use.held); older > 0 {
			c.Notef("%s of older revisions can't be read any more: to roll back to those, put the old file back first.",
				render.Count(older, "secret"))
		}
	}
	kept := file + ".dropped"
	if err := seal.WriteFile(kept, key); errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%w: it has keys that were dropped before; put it with the archives, and try again", err)
	} else if err != nil {
		return err
	}
	if err := seal.ReplaceFile(file, alone); err != nil {
		return err
	}
	c.Notef("The old keys are in %s, mode 0600: put it with the archives of the record, off the servers.", kept)
	return showKeys(c, alone)
}

// keyUse describes which keys a record's secrets and members use.
type keyUse struct {
	held       *wire.SecretKeys
	members    []wire.Member
	hasTenants bool
}

// fetchKeyUse asks a record which keys its secrets need and, for a server, which key each member seals with.
func fetchKeyUse(ctx context.Context, c *cli.Context, dir string) (use keyUse, err error) {
	ask := func(s *connect.Session) error {
		use.hasTenants = s.Peer.HostStack != ""
		use.held, err = s.SecretKeys(ctx)
		if err != nil || s.Peer.Command != "server" {
			return err
		}
		known, err := s.Members(ctx)
		if err == nil {
			use.members = known.Members
		}
		return err
	}
	if dir == "" {
		err = connect.WithServerOrSocket(ctx, c, ask)
	} else {
		err = withFolderRecord(ctx, c, dir, ask)
	}
	if err != nil {
		return use, &wire.Error{
			Code: wire.CodeFailed, Message: "no record is available to check whether the old keys are needed",
			Detail: []string{
				err.Error(), "Nothing was changed. Name a server (-addr) or a folder with a record (-dir); " +
					"-force drops them without asking.",
			},
		}
	}
	return use, nil
}

// withFolderRecord calls ask with a session for the record in dir, even if a server is named.
func withFolderRecord(ctx context.Context, c *cli.Context, dir string, ask func(*connect.Session) error) error {
	loc := connect.Locate(c, dir, false, "rotate")
	loc.Server = nil
	if !cluster.Exists(loc.RecordDir()) {
		return fmt.Errorf("there is no record in %s", dir)
	}
	if at, moved := cluster.MovedTo(loc.RecordDir()); moved {
		return fmt.Errorf("the record of %s went to %s: ask that (-addr)", dir, at)
	}
	s, err := connect.OpenReader(ctx, loc)
	if err != nil {
		return err
	}
	defer s.Close()
	return ask(s)
}

// unhealthyMembers lists the members whose current key is unknown.
func unhealthyMembers(members []wire.Member) (ids []string) {
	for i := range members {
		if !members[i].Healthy {
			ids = append(ids, members[i].ID)
		}
	}
	return ids
}

// checkDrop refuses to drop a key that the applied spec or a pending plan needs. It also refuses if a healthy member
// still seals with the key, because the others could not open its secrets.
func checkDrop(stays *seal.Key, use keyUse) error {
	left := keyIDs(stays)
	var needed []string
	for _, k := range use.held.Keys {
		if left[k.ID] || k.InForce == 0 && k.Waiting == 0 {
			continue
		}
		name := "key " + k.ID
		if k.ID == "" {
			name = "a key that the controller lacks"
		}
		needed = append(needed, fmt.Sprintf("Sealed with %s: %s in use, %d in pending plans.",
			name, render.Count(k.InForce, "secret"), k.Waiting))
	}
	advice := "Nothing was changed. novaplan apply seals the spec's secrets anew, also when nothing else changed; " +
		"approve or drop pending plans."
	for _, m := range use.members {
		if m.Healthy && len(m.Keys) > 0 && !left[m.Keys[0]] {
			needed = append(needed, fmt.Sprintf("Member %s still seals with key %s.", m.ID, m.Keys[0]))
			advice = "Nothing was changed. Copy the file to all servers first, and restart those that have it as a " +
				"credential; then novaplan apply."
		}
	}
	if len(needed) == 0 {
		return nil
	}
	if use.hasTenants {
		advice += " Every stack must be applied, each from its own folder; novaplan stacks lists them. " +
			"The leader sees to those that API clients own."
	}
	return &wire.Error{Code: wire.CodeFailed, Message: "the old keys are needed", Detail: append(needed, advice)}
}

// countLostSecrets counts the secrets of older revisions that the remaining keys cannot open.
func countLostSecrets(stays *seal.Key, held *wire.SecretKeys) int {
	left, lost := keyIDs(stays), 0
	for _, k := range held.Keys {
		if !left[k.ID] && k.ID != "" {
			lost += k.Older
		}
	}
	return lost
}

func keyIDs(k *seal.Key) map[string]bool {
	ids := map[string]bool{}
	for _, info := range k.Keys() {
		ids[info.ID] = true
	}
	return ids
}
