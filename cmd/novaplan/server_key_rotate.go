package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/internal/advise"
)

const rotateLong = `Rotate changes the secrets key in three steps, so that each server can always open what
another has sealed. After each step, copy the file to all servers. Restart those that get it as a systemd credential.

  1. -add adds a new key, which doesn't seal yet.
  2. -use lets the new key seal. Then apply every folder, which seals its secrets anew.
  3. -drop moves the old keys to FILE.dropped. It first asks the servers, or the folder that -dir names, and refuses
     while anything in use needs them.

With a single server, you can give -add and -use together.

If the old key was stolen, give -add -compare. Otherwise the thief could go on testing guesses of a secret against the
record. All secrets then look changed in one plan, but no guest is touched. Change the secrets themselves too.`

// rotateFlags are the flags of rotate.
type rotateFlags struct {
	add, use, drop, compare, force bool
	dir                            string
}

func newKeyRotate(c *cli.Context) *cobra.Command {
	var r rotateFlags
	cmd := &cobra.Command{
		Use:   "rotate -add|-use|-drop FILE",
		Short: "Change the secrets key, in three steps",
		Long:  rotateLong,
		Example: `  novaplan server key rotate -add secrets.key
  novaplan server key rotate -use secrets.key
  novaplan server key rotate -drop secrets.key -addr https://alpha.example.org:8440`,
		Args: cli.OneArg("the file of the key"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if reason := r.problem(); reason != "" {
				return cli.UsageError(cmd, reason)
			}
			key, err := seal.LoadFile(args[0])
			if err != nil {
				return err
			}
			if r.drop {
				return dropKeys(cmd.Context(), c, args[0], key, &r)
			}
			return rotateKey(c, args[0], key, &r)
		},
	}
	cmd.Flags().BoolVar(&r.add, "add", false, "add a new key, which seals nothing until the step -use")
	cmd.Flags().BoolVar(&r.use, "use", false,
		"seal new secrets with the added key, and keep the old one only for reading")
	cmd.Flags().BoolVar(&r.drop, "drop", false, "remove the old keys, after which nothing that they sealed can be read")
	cmd.Flags().BoolVar(&r.compare, "compare", false,
		"with -add, also stop using the old key to detect changed secrets; do this after a theft")
	cmd.Flags().BoolVar(&r.force, "force", false,
		"with -drop, remove the old keys without checking whether anything needs them")
	cmd.Flags().StringVar(&r.dir, "dir", "",
		"with -drop, check the record in this `FOLDER` instead of the servers' record")
	return cmd
}

// problem describes an invalid combination of flags, or returns "".
func (r *rotateFlags) problem() string {
	switch {
	case !r.add && !r.use && !r.drop:
		return "say which step: -add a new key, -use it, -drop the old ones"
	case r.drop && (r.add || r.use):
		return "-drop is a step of its own: what the old keys sealed has to be sealed anew before"
	case r.compare && !r.add:
		return "-compare goes with -add"
	case !r.drop && (r.force || r.dir != ""):
		return "-force and -dir go with -drop"
	case r.force && r.dir != "":
		return "-dir names a record to ask, and -force doesn't ask"
	}
	return ""
}

// rotateKey performs the -add step, the -use step, or both.
func rotateKey(c *cli.Context, file string, key *seal.Key, r *rotateFlags) (err error) {
	if r.add {
		addNext := key.WithNext
		if r.compare {
			addNext = key.WithIndependentNext
		}
		if key, err = addNext(); errors.Is(err, seal.ErrAdded) {
			return fmt.Errorf("%s: %w: copy it to all servers, then rotate -use", file, err)
		}
	}
	newHMAC := key.NextChangesComparison()
	if r.use {
		if key, err = key.WithNextActive(); errors.Is(err, seal.ErrNotAdded) {
			return fmt.Errorf("%s: %w: rotate -add, and copy it to all servers first", file, err)
		}
	}
	if err := seal.ReplaceFile(file, key); err != nil {
		return err
	}
	if err := showKeys(c, key); err != nil {
		return err
	}
	if newHMAC && r.use {
		c.Notef("All secrets look changed in the next plan; no guest is touched for it.")
	}
	if !r.use {
		c.Notef("Next: copy it to all servers; restart those that have it as a credential; then %s",
			advise.Command("server key rotate -use %s", file))
		return nil
	}
	c.Notef("Next: copy it to all servers; restart those that have it as a credential; `novaplan apply`, " +
		"for each folder of specs;")
	c.Notef("then %s", advise.Command("server key rotate -drop %s", file))
	return nil
}
