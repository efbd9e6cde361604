package fleetconfig

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/archive"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/notify"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/server/api/sso"
)

// InForce is what a member goes by. It is immutable, and its pointers stay the same while their blocks do.
type InForce struct {
	Repository *config.Repository // nil unless a branch is followed
	SignOn     *sso.Provider      // nil without single sign-on
	Archive    archive.Schedule   // zero if no archives are scheduled
	Receivers  []notify.Receiver
	// OddArchiveDir is nil unless the folder of Archive looks like something else.
	OddArchiveDir *config.OddPath
	// Problems say where the member can't go by the record, or its file differs from it, each with its remedy
	// after a line break. There are none until the member has caught up with a leader: a member that has just started
	// has only the beginning of the record, which may lack blocks that are in force.
	Problems []string

	replaced chan struct{}
}

// InForce returns what the member goes by now.
func (k *Keeper) InForce() *InForce { return k.inForce.Load() }

// Follow calls run with a part of what is in force, unless that is zero. When the part changes, it cancels run, waits
// for it, and begins again. It returns when ctx ends.
func Follow[T comparable](ctx context.Context, k *Keeper, part func(*InForce) T, run func(context.Context, T)) {
	var none T
	for ctx.Err() == nil {
		now := k.InForce()
		used := part(now)
		during, stop := context.WithCancel(ctx)
		go func() {
			defer stop()
			for ; part(now) == used; now = k.InForce() {
				select {
				case <-now.replaced:
				case <-during.Done():
					return
				}
			}
		}()
		if used != none {
			run(during, used)
		}
		<-during.Done()
	}
}

// parsedBlock is the result of reading a text.
type parsedBlock struct {
	text   string
	conf   *config.Config
	signOn *sso.Provider
}

// resolve replaces InForce.
func (k *Keeper) resolve(own map[string]config.Block, isAlone bool) {
	st, next, parsed := k.Cluster.State(), &InForce{replaced: make(chan struct{})}, map[string]parsedBlock{}
	for _, name := range names(own, st) {
		s, b := k.standingOf(name, own[name].Text, st, isAlone)
		if s.decide() != leave {
			s.record = s.file // The member goes by its edit before the others can.
		} else if s.hasLostSigners && config.EqualButForSigners(s.file, s.record) {
			s.record = s.file // It accepts no commit.
		}
		p, problem := k.choose(name, s, b, own[name].Summary)
		if problem != "" {
			next.Problems = append(next.Problems, problem)
		}
		if p.conf != nil {
			parsed[name] = p
			next.add(p)
		}
	}
	if !k.hasCaughtUp { // Those problems follow from a record that may lack its newest entries.
		next.Problems = nil
	}
	next.Archive = k.adaptSchedule(next.Archive)
	if next.Archive.Dir != "" && k.file.Archive != nil {
		next.OddArchiveDir = k.file.OddPaths[config.ArchiveDir]
	}
	if err := k.file.SignersError(); err != nil {
		next.Problems = append(next.Problems, fmt.Sprintf("it can't read its allowed_signers, so no key in that file "+
			"counts: %v\nput the file back, and let the server's user read it", err))
	}
	if k.failure != nil && time.Since(k.failingSince) > failureGrace {
		next.Problems = append(next.Problems, "the other servers don't get the blocks of its server.hcl: "+
			strings.ReplaceAll(k.failure.Error(), "\n", " ")+"\nmend what the error names, and the server tries again")
	}
	k.parsed = parsed
	k.install(next)
}

func (f *InForce) add(p parsedBlock) {
	switch c := p.conf; {
	case c.Repository != nil:
		f.Repository = c.Repository
	case c.OIDC != nil:
		f.SignOn = p.signOn
	case c.Archive != nil:
		f.Archive, f.OddArchiveDir = *c.Archive, c.OddPaths[config.ArchiveDir]
	default:
		f.Receivers = slices.Concat(c.Notify, f.Receivers)
	}
}

func (k *Keeper) install(next *InForce) {
	was := k.inForce.Swap(next)
	if was == nil {
		was = &InForce{replaced: make(chan struct{})}
	}
	close(was.replaced)
	isSame := func(a, b notify.Receiver) bool { return a.Transport == b.Transport }
	if !slices.EqualFunc(was.Receivers, next.Receivers, isSame) {
		replace(k.Receivers, next.Receivers)
	}
	for _, problem := range next.Problems {
		if !slices.Contains(was.Problems, problem) {
			why, remedy, _ := strings.Cut(problem, "\n")
			k.Log.Warn("this server's configuration needs attention", "why", why, "remedy", remedy)
		}
	}
}

// choose returns the block that the member goes by, which may be none, and what is wrong.
func (k *Keeper) choose(name string, s standing, b *state.ConfigBlock, ownSummary string) (parsedBlock, string) {
	wayOut := "\nremove the block " + name + " there and reload (to make it the fleet's, then add it and reload again)"
	p, err := k.parse(name, s.record)
	switch {
	case err == nil && (s.file == "" || s.file == s.record || k.differsOnlyInFolder(p)):
		return p, ""
	case err == nil && s.record == "":
		return p, fmt.Sprintf("its server.hcl has the block %s, which was removed from the fleet%s", name, wayOut)
	case err == nil:
		return p, fmt.Sprintf("its server.hcl has another block %s than the fleet's, which is from server %s%s",
			name, b.Member, wayOut)
	}
	problem := fmt.Sprintf("it can't use the block %s from server %s: %v, or end the block with %s",
		name, b.Member, err, advise.Command("operator config delete %s", name))
	// Another branch, or one with other keys, could have what the fleet's repository refuses.
	if s.file == "" || name == config.RepositoryBlock && ownSummary != b.Summary {
		return parsedBlock{}, problem
	}
	p, _ = k.parse(name, s.file) // If that fails too, there is nothing to go by.
	return p, strings.Replace(problem, "\n", ", so it goes by its own file\n", 1)
}

// differsOnlyInFolder reports whether a block is the file's archive block with another dir.
func (k *Keeper) differsOnlyInFolder(p parsedBlock) bool {
	if p.conf == nil || p.conf.Archive == nil || k.file.Archive == nil {
		return false
	}
	fleet := *p.conf.Archive
	fleet.Dir = k.file.Archive.Dir
	return fleet == *k.file.Archive
}

// parse reads a text, unless it is that of the last time. The block of a command comes from this member's file.
func (k *Keeper) parse(name, text string) (parsedBlock, error) {
	switch known := k.parsed[name]; text {
	case "":
		return parsedBlock{}, nil
	case unreadable:
		return parsedBlock{}, errors.New("its secrets key doesn't open it\ncopy secrets_key from that server")
	case config.CommandText:
		for _, r := range k.file.Notify {
			if _, runs := r.Transport.(*notify.Command); runs && config.NotifyPrefix+r.Name == name {
				return parsedBlock{text: text, conf: &config.Config{Notify: []notify.Receiver{r}}}, nil
			}
		}
		return parsedBlock{}, errors.New("it runs a program\ncopy the block and the program to this server, and reload")
	case known.text:
		return known, nil
	}
	conf, err := k.file.ReadBlock(text)
	if err != nil {
		return parsedBlock{}, fmt.Errorf("%w\ngive this server the same files and version of novaplan", err)
	}
	return parsedBlock{text: text, conf: conf, signOn: sso.New(conf.OIDC)}, nil
}
