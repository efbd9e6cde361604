package planning

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/names"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/server/api/history"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// NameSources are the places where a command looks names up. None is read until it is called.
type NameSources struct {
	Record  names.Source // the applied spec, and the guests that exist
	Files   names.Source // the folder, if it is of that stack and has no mistakes
	Trash   names.Source
	Deleted names.Source // the part of the trash that an undelete can bring back
	History names.Source // whatever an event is about
}

// Names returns the sources for the words of a command. If all words have the prefix of a stack, it makes the command
// one about that stack.
func (s *Source) Names(ctx context.Context, c *cli.Context, dir, command string, words ...string) NameSources {
	noteStackOf(c, words)
	at := s.Locate(c, dir, command)
	needsFiles := sync.OnceValue(func() bool { return s.NeedsFiles(ctx, c, dir, command) })
	inSession := func(read func(context.Context, *connect.Session) (*names.Directory, error)) names.Source {
		return func() (*names.Directory, error) {
			session, err := connect.OpenExisting(ctx, at)
			if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.CodeNotFound && at.Server == nil &&
				specdir.HasSpec(dir) {
				return nil, nil // Nothing was applied yet.
			} else if err != nil {
				return nil, err
			}
			defer session.Close()
			return read(ctx, session)
		}
	}
	inTrash := func(keep func(*wire.TrashItem) bool) names.Source {
		return inSession(func(ctx context.Context, s *connect.Session) (*names.Directory, error) {
			all, err := s.Trash(ctx)
			if err != nil {
				return nil, err
			}
			return NamesInTrash(s, slices.DeleteFunc(all.Trash, func(t wire.TrashItem) bool { return !keep(&t) })), nil
		})
	}
	return NameSources{
		Record: inSession(func(ctx context.Context, s *connect.Session) (*names.Directory, error) {
			if !needsFiles() { // It takes all guests to tell which of them the files rename.
				s.Client = s.About(words...)
			}
			return NamesInRecord(ctx, s, words)
		}),
		History: inSession(namesInHistory),
		Trash:   inTrash(func(*wire.TrashItem) bool { return true }),
		Deleted: inTrash(isUndeletable),
		Files: func() (*names.Directory, error) {
			if !needsFiles() {
				return nil, nil
			}
			_, files, _ := s.EvaluateInChild(ctx, c, dir) // Files with mistakes only have no names to offer.
			return names.OfSpec(files), ctx.Err()
		},
	}
}

func isUndeletable(t *wire.TrashItem) bool {
	return t.Back == "novaplan undelete "+advise.Quote(t.Address)
}

// Guests returns the resolver of a command that acts on guests that exist. It takes addresses of further kinds too.
func (n NameSources) Guests(kinds ...string) *names.Resolver {
	return &names.Resolver{Record: n.Record, Files: n.Files, Kinds: kinds}
}

// NamesInRecord returns the guests and hosts of the fleet. It has the guests of other stacks too if the credential may
// know them, for words with a prefix and for suggestions. It waits for hosts only if one of the words looks like the
// name of a domain that novaplan has made, which only a status has.
func NamesInRecord(ctx context.Context, s *connect.Session, words []string) (d *names.Directory, _ error) {
	isDomain := func(word string) bool { return strings.HasPrefix(string(spec.Address(word).Local()), "np-") }
	if fleet := s.ForStack(s.Tenant); slices.ContainsFunc(words, isDomain) {
		all, err := fleet.WithBackups(connect.NoBackups()).Status(ctx, wire.StatusRequest{})
		if err != nil {
			return nil, err
		}
		d = names.OfStatus(all, "")
	} else {
		all, err := fleet.Overview(ctx, "", 0)
		if err != nil {
			return nil, err
		}
		d = names.OfOverview(all)
	}
	d.Stack, d.Tenant = s.Stack != "", s.Tenant
	return d, nil
}

// namesInHistory returns the addresses that events are about. Events have no names, so each gets its default one.
func namesInHistory(ctx context.Context, s *connect.Session) (*names.Directory, error) {
	h, err := history.ReadAfter(ctx, s.HistoryBefore, 0)
	if err != nil {
		return nil, err
	}
	d, seen := &names.Directory{}, map[string]bool{"": true}
	for i := range h.Events {
		if a := h.Events[i].Address; !seen[a] {
			seen[a] = true
			d.Entries = append(d.Entries, names.Entry{Address: spec.Address(a), Name: spec.Address(a).DefaultName()})
		}
	}
	return d, nil
}

// NamesInTrash returns the owners of entries of the trash.
func NamesInTrash(s *connect.Session, trash []wire.TrashItem) *names.Directory {
	d := &names.Directory{Stack: s.Stack != "", Tenant: s.Tenant}
	for i := range trash {
		d.Entries = append(d.Entries, names.Entry{Address: spec.Address(trash[i].Address), Name: trash[i].Guest})
	}
	return d
}

// resolveTargets replaces the names in -target, -exclude and -fresh by addresses. In the first two, a name stands for
// its guest's address in the files and for that in the record, which differ if the plan renames or replaces it. A
// destroy goes by the record alone.
func (p *Proposal) resolveTargets(ctx context.Context, opts *wire.Options) error {
	r := stackResolver(ctx, p.Session, slices.Concat(opts.Target, opts.Exclude, opts.Fresh))
	r.Files, r.Kinds = func() (*names.Directory, error) { return names.OfSpec(p.Spec), nil }, []string{"host"}
	for _, list := range []*[]string{&opts.Target, &opts.Exclude, &opts.Fresh} {
		var resolved []string
		for _, word := range *list {
			if names.IsAddress(word) || list == &opts.Fresh && word == string(plan.FreshAll) {
				resolved = append(resolved, word)
				continue
			}
			m, err := r.Find(word)
			if err == nil && opts.Destroy {
				m.Planned, err = m.Recorded()
			}
			if err != nil {
				return err
			}
			resolved = append(resolved, string(m.Planned))
			if m.Address != "" && m.Address != m.Planned && list != &opts.Fresh {
				resolved = append(resolved, string(m.Address))
			}
		}
		*list = resolved
	}
	return nil
}

// stackResolver returns a resolver for the words of a plan, which is about one stack.
func stackResolver(ctx context.Context, s *connect.Session, words []string) *names.Resolver {
	return &names.Resolver{Record: func() (*names.Directory, error) {
		d, err := NamesInRecord(ctx, s, words)
		if err == nil {
			d.Stack = true
		}
		return d, err
	}}
}

// ResolveFresh replaces the names in -fresh by the addresses that they have in the trash, for a plan without files.
func ResolveFresh(ctx context.Context, s *connect.Session, words []string) (resolved []string, _ error) {
	r := stackResolver(ctx, s, words)
	r.Past = func() (*names.Directory, error) {
		all, err := s.Trash(ctx)
		if err != nil {
			return nil, err
		}
		return NamesInTrash(s, slices.DeleteFunc(all.Trash, func(t wire.TrashItem) bool { return !isUndeletable(&t) })), nil
	}
	for _, word := range words {
		if !names.IsAddress(word) && word != string(plan.FreshAll) {
			a, err := r.Address(word)
			if err != nil {
				return nil, err
			}
			word = string(a)
		}
		resolved = append(resolved, word)
	}
	return resolved, nil
}

// noteStackOf makes the command one about the stack whose prefix all the words have, if there is such a stack.
func noteStackOf(c *cli.Context, words []string) {
	if !slices.ContainsFunc(words, func(word string) bool { return spec.Address(word).Tenant() == "" }) {
		for _, word := range words {
			c.NoteAddress(word)
		}
	}
}
