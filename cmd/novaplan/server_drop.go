package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cmd/novaplan/render"
)

// dropKeys removes the older keys of a file, unless something in force needs them, and keeps what was there beside it.
func (c *cli) dropKeys(ctx context.Context, file string, key *seal.Key, r *rotation) error {
	if key.Older() == 0 {
		return fmt.Errorf("%s: it has no old key to drop", file)
	}
	alone := key.Alone()
	if !r.force {
		held, members, err := c.sealedBy(ctx, r.dir)
		if err != nil {
			return err
		}
		if err := mayDrop(alone, held, members); err != nil {
			return err
		}
		if silent := unheard(members); len(silent) > 0 {
			c.note("Not heard from: %s. Copy the file there before it is started again.", strings.Join(silent, ", "))
		}
		if older := lostWith(alone, held); older > 0 {
			c.note("%s of older revisions can't be read any more: to roll back to those, put the old file back first.",
				render.Count(older, "secret"))
		}
	}
	kept := file + ".dropped"
	if err := seal.WriteFile(kept, key); errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%w: it has keys that were dropped before; put it with the backups, and try again", err)
	} else if err != nil {
		return err
	}
	if err := seal.ReplaceFile(file, alone); err != nil {
		return err
	}
	c.note("The old keys are in %s, mode 0600: put it with the backups of the record, off the servers.", kept)
	return c.showKeys(alone)
}

// sealedBy asks a record which keys its secrets need, and its members, if it has any, which they seal with.
func (c *cli) sealedBy(ctx context.Context, dir string) (held *wire.SecretKeys, members []wire.Member, err error) {
	ask := func(s *session) error {
		if held, err = s.SecretKeys(ctx); err != nil || s.identity.Command != "server" {
			return err
		}
		known, err := s.Members(ctx)
		if err == nil {
			members = known.Members
		}
		return err
	}
	if dir == "" {
		err = c.atOperator(ctx, ask)
	} else {
		err = c.inFolder(ctx, dir, ask)
	}
	if err != nil {
		return nil, nil, &wire.Error{
			Code: api.CodeFailed, Message: "nobody says whether the old keys are needed",
			Detail: []string{
				err.Error(), "Nothing was changed. Name a server (-addr) or a folder with a record (-dir); " +
					"-force drops them without asking.",
			},
		}
	}
	return held, members, nil
}

// inFolder asks the record of a folder, whatever servers there are.
func (c *cli) inFolder(ctx context.Context, dir string, ask func(*session) error) error {
	p := c.placeWithout(dir, false, "rotate")
	p.server = nil
	if !cluster.Exists(p.record()) {
		return fmt.Errorf("there is no record in %s", dir)
	}
	if at, moved := cluster.Moved(p.record()); moved {
		return fmt.Errorf("the record of %s went to %s: ask that (-addr)", dir, at)
	}
	s, err := reach(ctx, p)
	if err != nil {
		return err
	}
	defer s.close()
	return ask(s)
}

// unheard lists members that don't say what they seal with just now.
func unheard(members []wire.Member) (ids []string) {
	for i := range members {
		if !members[i].Healthy {
			ids = append(ids, members[i].ID)
		}
	}
	return ids
}

// mayDrop refuses to drop keys that something needs which is in force, or may come into force with a word; or that a
// member in contact seals with: what it seals next nobody else would open.
func mayDrop(stays *seal.Key, held *wire.SecretKeys, members []wire.Member) error {
	left := idsOf(stays)
	var needed []string
	for _, k := range held.Keys {
		if left[k.ID] || k.InForce == 0 && k.Waiting == 0 {
			continue
		}
		name := "key " + k.ID
		if k.ID == "" {
			name = "a key that isn't there where the record is"
		}
		needed = append(needed, fmt.Sprintf("Sealed with %s: %s in force, %d in pending plans.",
			name, render.Count(k.InForce, "secret"), k.Waiting))
	}
	advice := "Nothing was changed. novaplan apply seals the spec's secrets anew, also when nothing else changed; " +
		"approve or drop pending plans."
	for _, m := range members {
		if m.Healthy && len(m.Keys) > 0 && !left[m.Keys[0]] {
			needed = append(needed, fmt.Sprintf("Member %s still seals with key %s.", m.ID, m.Keys[0]))
			advice = "Nothing was changed. Copy the file to all servers first, and restart those that have it as a " +
				"credential; then novaplan apply."
		}
	}
	if len(needed) == 0 {
		return nil
	}
	return &wire.Error{Code: api.CodeFailed, Message: "the old keys are needed", Detail: append(needed, advice)}
}

// lostWith counts the secrets of older revisions that nothing opens any more.
func lostWith(stays *seal.Key, held *wire.SecretKeys) int {
	left, lost := idsOf(stays), 0
	for _, k := range held.Keys {
		if !left[k.ID] && k.ID != "" {
			lost += k.Older
		}
	}
	return lost
}

func idsOf(k *seal.Key) map[string]bool {
	ids := map[string]bool{}
	for _, info := range k.Keys() {
		ids[info.ID] = true
	}
	return ids
}

// showKeys lists keys by what they are for.
func (c *cli) showKeys(k *seal.Key) error {
	var t render.Table
	t.Row("KEY", "USE")
	for _, info := range k.Keys() {
		t.Row(info.ID, string(info.Use))
	}
	_, err := fmt.Fprint(c.Out, t.String())
	return err
}

func newServerKeyShow(c *cli) *cobra.Command {
	return &cobra.Command{
		Use:   "show FILE",
		Short: "List the keys in a file, and what each is for",
		Long: `Show lists the keys in a file by names that give nothing away of them: the one that seals; one that waits until it is used,
and opens; older ones, which open what they sealed. It tells whether two servers have the same file.`,
		Args: exactly("the file of the key"),
		RunE: func(_ *cobra.Command, args []string) error {
			key, err := seal.LoadFile(args[0])
			if err != nil {
				return err
			}
			return c.showKeys(key)
		},
	}
}
