package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/spec"
)

// siteFlags are the flags of restore -all.
type siteFlags struct {
	all          bool
	of           string
	ignoreLocked bool
	ignoreUnread bool
}

func (r *restoreCommand) addSiteFlags() {
	flags := r.cmd.Flags()
	flags.BoolVar(&r.site.all, "all", false,
		"bring back all guests and volumes of these files after the loss of their site")
	flags.BoolVar(&r.flags.OriginalsOff, "originals-off", false,
		"with -all, give your word that the original guests are off and stay off")
	flags.StringVar(&r.site.of, "of", "", "with -all, take the backups of the fleet with this `CLUSTER` ID")
	flags.BoolVar(&r.site.ignoreLocked, "ignore-locked", false,
		"with -all, go on although no key opens some newer backups")
	flags.BoolVar(&r.site.ignoreUnread, "ignore-unread", false,
		"with -all, take older data although a place of the backups is empty or can't be read")
	flags.StringArrayVar(&r.flags.Exclude, "exclude", nil, "with -all, leave out this `ADDRESS`; repeatable")
}

// checkSiteFlags refuses the flags of a single restore with -all, and those of -all without it.
func (r *restoreCommand) checkSiteFlags(args []string) error {
	unfit, relation := []string{"originals-off", "of", "ignore-locked", "ignore-unread", "exclude"}, "goes only with"
	if r.site.all {
		unfit, relation = []string{"snapshot", "disk", "pool", "network", "as-applied", "copy", "unplugged"}, "doesn't go with"
		if r.request.Name != wire.LatestBackup {
			unfit = append(unfit, "backup")
		}
	}
	if at := slices.IndexFunc(unfit, r.cmd.Flags().Changed); at >= 0 {
		return cli.UsageError(r.cmd, fmt.Sprintf("-%s %s -all", unfit[at], relation))
	}
	if r.site.all && (len(args) > 0 || r.request.From == "" && r.host != "") {
		return cli.UsageError(r.cmd, "-all takes no address; -host goes only with -from")
	}
	return nil
}

// restoreAll brings back the guests and volumes of the folder from the backups of a lost fleet.
func (r *restoreCommand) restoreAll() error {
	if err := r.load(); err != nil {
		return err
	}
	request := &wire.RestoreAll{From: r.request.From, Host: r.host, Of: r.site.of}
	request.IgnoreLocked, request.IgnoreUnread = r.site.ignoreLocked, r.site.ignoreUnread
	s, err := r.status(r.cmd.Context(), connect.NoBackups())
	if err != nil { // There is no record yet. The apply reports one that can't be read.
		s = &wire.Status{}
	}
	switch {
	case r.at.Spec.Tenant && request.From == "":
	case r.at.Spec.Tenant:
		r.c.Notef("-from has no effect in this stack: it gets the backups that the host stack has found.")
		request.From, request.Host = "", ""
	case !slices.ContainsFunc(s.Pending, isRevival): // A scan would finish those, and its failure end this command.
		if err := r.findBackups(s); err != nil {
			return err
		}
	}
	flags := r.flags
	flags.RestoreAll = request
	return runApply(r.c, r.cmd, ".", &flags, "restore")
}

func isRevival(p wire.Pending) bool {
	op := state.Operation{Action: state.Action(p.Action), Kind: state.Kind(p.Kind)}
	return op.Revives()
}

// findBackups applies the blocks that it takes to read the backups, and no guest or volume. Then it scans the place
// of -from, or else those of the backup blocks.
func (r *restoreCommand) findBackups(status *wire.Status) error {
	flags, s, places := r.flags, r.at.Spec, listPlaces(r.at.Spec)
	if r.request.From == "" && len(places) == 0 {
		if len(status.Hosts) > 0 { // An earlier scan may have found backups.
			return nil
		}
		return errors.New("no backup block of these files names a place: say with -from where the backups are")
	}
	flags.Target = slices.Concat(
		blocksOf(s.Hosts, func(b spec.Host) spec.Address { return b.Address }),
		blocksOf(s.Pools, func(b spec.Pool) spec.Address { return b.Address }),
		blocksOf(s.Networks, func(b spec.Network) spec.Address { return b.Address }),
		blocksOf(s.Buckets, func(b spec.Bucket) spec.Address { return b.Address }),
		blocksOf(s.BackupKeys, func(b spec.BackupKey) spec.Address { return b.Address }))
	if len(flags.Target) == 0 {
		return errors.New("these files declare no host: run restore -all in the folder of the lost fleet")
	}
	// A target reaches what refers to it, so a guest that an earlier run has left out would be created blank.
	flags.Exclude = slices.Concat(r.flags.Exclude,
		blocksOf(s.Instances, func(b spec.Instance) spec.Address { return b.Address }),
		blocksOf(s.Volumes, func(b spec.Volume) spec.Address { return b.Address }),
		blocksOf(status.Instances, func(in wire.Instance) spec.Address { return spec.Address(in.Address) }))
	flags.Exclude = slices.DeleteFunc(flags.Exclude, func(a string) bool { return spec.Address(a).Tenant() != "" })
	r.c.Notef("First come the hosts, pools, networks, buckets and keys. No guest is created yet.\n")
	if err := runApply(r.c, r.cmd, ".", &flags, "restore"); err != nil {
		r.c.Notef("\nNo guest was restored. Mend or remove the blocks that have failed, and run the command again.")
		return err
	}
	if _, err := r.status(r.cmd.Context(), connect.NoBackups()); err != nil { // The scans need the record's level.
		return err
	}
	if r.request.From != "" {
		return r.scanPlace(backupPlace{r.request.From, spec.Address(r.host)})
	}
	return r.scanAll(places)
}

// blocksOf returns the addresses of the blocks that some objects belong to.
func blocksOf[T any](all []T, addressOf func(T) spec.Address) (blocks []string) {
	for _, one := range all {
		blocks = append(blocks, string(addressOf(one).Block()))
	}
	return slices.Compact(blocks)
}
