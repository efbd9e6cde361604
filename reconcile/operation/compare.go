package operation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/newest"
	"github.com/novaplan/novaplan/spec"
)

// This file is temporary. With NOVAPLAN_COMPARE set, it prints the judge's answers beside those of the older checks.

type dryRecord struct{ Record }

func (dryRecord) Propose(context.Context, state.Command) (state.Result, error) {
	return state.Result{}, nil
}

func (r *Runner) dryCopy() *Runner {
	isMove := r.op.Action == state.MoveDisks || r.op.Action == state.Migrate && !r.op.Kind.FromDead()
	if !isMove || r.op.Instance == "" || os.Getenv("NOVAPLAN_COMPARE") == "" {
		return nil
	}
	c := *r
	c.env = &Env{Record: dryRecord{r.env.Record}, Hosts: r.env.Hosts, Log: r.env.Log}
	c.begun, c.claimChecked = maps.Clone(r.begun), map[spec.Address]bool{r.op.From: true, r.op.To: true}
	return &c
}

func (r *Runner) printAnswers(question string, s Sides, before, now any) {
	fmt.Printf("COMPARE %t %s %s: was %v, is %v: stage %d (%s | %s) %s\n",
		before == now, r.op.Kind, question, before, now, s.Stage, s.Old.Side, s.New.Side, s.Judge())
}

func (r *Runner) compare(ctx context.Context, step string) {
	if r = r.dryCopy(); r == nil || ctx.Err() != nil {
		return
	}
	if r.op.Action == state.MoveDisks {
		if step == "switch" {
			r.comparePoolMove(ctx)
		}
		return
	}
	s := r.observeMigration(ctx)
	if s.err() != nil {
		return
	}
	if s.haveNoDomain() && r.inst.NeedsCopy() {
		r.printAnswers("lost", s, r.isLostAtSource(ctx), s.Stage != newest.Current && s.Judge() == newest.Old)
	}
	switch {
	case r.op.Kind != state.Cold:
	case s.Stage == newest.Current:
		r.printAnswers("start", s, !errors.Is(r.checkSourceUnused(ctx), ErrFrozen), s.Judge() == newest.New)
	default:
		r.printAnswers("undecided", s, s.Old.IsInUse() && s.New.IsInUse(), s.isUndecided())
		if current, err := areDisksCopied(ctx, r); err == nil && r.hasCompleteCopy() {
			r.printAnswers("switch", s, current, s.allowsSwitch())
		}
		if ran, err := r.hasRunAtDest(ctx); err == nil && s.Old.Found != nil && s.Stage != newest.Switching {
			r.printAnswers("undo", s, ran && !s.Old.Found.Power.Active(), s.Judge() == newest.New)
		}
	}
}

func (r *Runner) comparePoolMove(ctx context.Context) {
	d, err := r.movedDomain(ctx)
	if err != nil {
		return
	}
	for _, i := range r.movingDisks() {
		c, was := r.latestCopy(i), newest.Old
		switched, off := r.isCommitted(stepSwitchedPrefix+c.token), !d.Power.Active()
		switch has := slices.Contains(d.Disks, c.Path); {
		case has && !switched && off && r.checkCopyCurrent(ctx, i, c, d) != nil,
			!has && (!slices.Contains(d.Disks, r.inst.Disks[i].Path) || off && r.mayHaveUsed(c) && c.takesWrites() && !switched):
			was = newest.Unknown
		case has, off && switched:
			was = newest.New
		}
		s := r.observePoolMove(ctx, sideOf(r.inst.Host, d, nil), i)
		r.printAnswers("pool", s, was, s.Judge())
	}
}

// compareFenced returns a function that compares the outcome of a migration of which one end is fenced.
func (r *Runner) compareFenced(ctx context.Context) func(*Outcome) {
	if r = r.dryCopy(); r == nil || r.op.Action != state.Migrate || r.isFenced(r.op.From) == r.isFenced(r.op.To) {
		return func(*Outcome) {}
	}
	dead := r.op.To
	if r.isFenced(r.op.From) {
		dead = r.op.From
	}
	_, err := r.findDomain(ctx, dead, r.inst.Generation+1)
	s := r.observeMigration(ctx, dead)
	return func(o *Outcome) {
		now := map[newest.Answer]End{newest.Old: Undone, newest.New: Complete}[s.Judge()]
		if now == "" || now == Complete && dead == r.op.To && r.inst.NeedsCopy() {
			now = Parked
		}
		if isSilent(err) && o.End != Lost {
			r.printAnswers("fenced", s, o.End, now)
		}
	}
}
