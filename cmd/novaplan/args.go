package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/apply"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/names"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
)

func parseRevision(cmd *cobra.Command, text string) (uint64, error) {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n == 0 {
		return 0, cli.UsageError(cmd, fmt.Sprintf("%s is no number of a revision; `novaplan history` lists them", text))
	}
	return n, nil
}

// namesHelp ends the help of the commands that act on several guests.
const namesHelp = `

ADDRESS is a guest's name, such as web-1, or the address of an instance, a block or a module.`

// nameHelp ends the help of the commands that are about one guest.
const nameHelp = `

ADDRESS is a guest's name, such as web-1, or the address of an instance or of a module with one guest.`

// askHelp is a paragraph in the help of the commands that interrupt or move guests without a question.
const askHelp = `

If you name guests one by one, it doesn't ask for confirmation. It asks if you name a module, or a block
with count or for_each.`

// undoHelp ends a paragraph in the help of the four commands that undo something.
const undoHelp = `
See docs/data/undoing.md for a comparison.`

// findGuest returns the address of the one guest that a word stands for, and makes the command one about its stack.
func findGuest(c *cli.Context, cmd *cobra.Command, source *planning.Source, dir, word string) (string, error) {
	m, err := source.Names(cmd.Context(), c, dir, cmd.Name(), word).Guests().FindOne(word)
	if err != nil {
		return "", err
	}
	a, err := m.Recorded()
	c.NoteAddress(string(a))
	c.Guests = []string{string(a)}
	return string(a), err
}

// setAsks makes flags ask for an action on what the words stand for: guests, modules, or addresses of other kinds.
func setAsks(c *cli.Context, cmd *cobra.Command, flags *apply.Options, words []string, kinds ...string) error {
	r := flags.Names(cmd.Context(), c, ".", cmd.Name(), words...).Guests(kinds...)
	if flags.AsApplied {
		r.Files = nil
	}
	all, modules, err := r.Blocks(words)
	if err != nil {
		if _, unknown := r.Find(words[0]); unknown != nil { // The first word is at fault, as in snapshot create web.
			return withEquivalent(err, cmd.Name(), words[0])
		}
	}
	flags.Asks, flags.Modules = asksFor(cmd.Name(), all), modules
	for _, a := range all {
		c.Guests = append(c.Guests, string(a))
	}
	return err
}

// setUndeleteAsks is setAsks for what is in the trash, which it also targets. A module stands for what it has there.
func setUndeleteAsks(c *cli.Context, cmd *cobra.Command, flags *apply.Options, words []string) error {
	in := flags.Names(cmd.Context(), c, ".", "undelete", words...)
	deleted := sync.OnceValues(in.Deleted)
	r := in.Guests("volume")
	r.Past = deleted
	flags.Target, flags.Modules = nil, nil
	for _, word := range words {
		a, err := r.Address(word)
		members := []spec.Address{a}
		if err == nil && a.Kind() == spec.ModuleKind {
			flags.Modules = append(flags.Modules, a)
			members, err = (&names.Resolver{Past: deleted}).Members(a, "volume")
			if _, unread := deleted(); err != nil && unread == nil {
				err = fmt.Errorf("the trash has nothing of %s to undelete; `novaplan trash list` lists what it has", a)
			}
		}
		if err != nil {
			return err
		}
		for _, member := range members {
			flags.Target = append(flags.Target, string(member))
		}
	}
	flags.Asks = asksFor("undelete", flags.Target)
	return nil
}

func asksFor[T ~string](action string, addresses []T) (asks []wire.Ask) {
	for _, a := range addresses {
		asks = append(asks, wire.Ask{Action: action, Instance: string(a)})
	}
	return asks
}

// cutAddressArg removes a leading guest, module or host from args, which may also have a folder. The address is empty
// if args does not start with one. A lone argument is the folder if there is one of that name.
func cutAddressArg(c *cli.Context, cmd *cobra.Command, args []string) (spec.Address, []string, error) {
	if len(args) == 0 || len(args) == 1 && isPath(c, args[0]) && !resemblesAddress(args[0]) {
		return "", args, nil
	}
	source := planning.Source{Simulate: simulateFlag(cmd)}
	in := source.Names(cmd.Context(), c, cli.DirArg(args[1:]), cmd.Name(), args[0])
	r := in.Guests("host", "volume")
	r.Fallback = []names.Source{in.Trash, in.History}
	a, err := r.Address(args[0])
	// One may wait for a guest that is yet to come. A server's overview has no volumes.
	if err == nil && names.IsAddress(args[0]) && !isFollowing(cmd) && a.Kind() != "volume" {
		err = r.CheckKnown(a)
	}
	if e, ok := errors.AsType[*wire.Error](err); ok && len(args) == 1 && !names.IsAddress(args[0]) &&
		e.Code == wire.CodeNotFound {
		e.Detail = append(e.Detail, "Nor is there a folder "+args[0]+".")
	}
	return a, args[1:], err
}

// isFollowing reports whether a command was asked to follow new events.
func isFollowing(cmd *cobra.Command) bool {
	follow, _ := cmd.Flags().GetBool("follow") // history has neither flag.
	progress, _ := cmd.Flags().GetBool("progress")
	return follow || progress
}

// resemblesAddress reports whether an argument is meant as the address of an instance or host, rather than as a folder.
func resemblesAddress(arg string) bool {
	kind := spec.Address(arg).Kind()
	return names.IsAddress(arg) && (kind == "instance" || kind == "host")
}

// noteStackOf makes the command one about the stack whose prefix all the addresses have, if there is such a stack. An
// address without a prefix is of the command's own stack.
func noteStackOf(c *cli.Context, asks []wire.Ask) {
	if !slices.ContainsFunc(asks, func(ask wire.Ask) bool { return spec.Address(ask.Instance).Tenant() == "" }) {
		for _, ask := range asks {
			c.NoteAddress(ask.Instance)
		}
	}
}

// suggestAddress adds the most similar instance address to a "not found" error.
func suggestAddress(
	ctx context.Context, c *cli.Context, p *planning.Proposal, source *planning.Source, address string, err error,
) error {
	e, s := new(wire.Error), p.Spec
	if !errors.As(err, &e) || e.Code != wire.CodeNotFound {
		return err
	}
	if p.Folder == nil && specdir.HasSpec(p.Location.Dir) && !p.Location.IsOtherStack(ctx) { // It wasn't needed so far.
		_, files, _ := source.EvaluateInChild(ctx, c, p.Location.Dir)
		s = cmp.Or(files, s)
	}
	address = string(spec.Address(address).In(s.TenantName()))
	typos := func(in spec.Instance) int {
		if in.Address.Block() == spec.Address(address) {
			return 1
		}
		return phrase.Typos(address, string(in.Address))
	}
	const maxTypos = 4
	best, found := phrase.Nearest(s.Instances, maxTypos, typos)
	if found && typos(best) == 0 {
		return err // The instance exists, so the error is about something else.
	}
	if found {
		e.Detail = append(e.Detail, "Did you mean "+string(best.Address)+"?")
	}
	return e
}
