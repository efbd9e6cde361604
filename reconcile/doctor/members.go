package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Members are the servers of a cluster.
type Members interface {
	// MemberNames returns the names of all members, this one's included.
	MemberNames(ctx context.Context) []string
	// AskMember returns a member's Answer, or nil if it gives none.
	AskMember(ctx context.Context, name string, question []byte) ([]byte, error)
}

// The limits of one question, which has to fit a message between members.
const (
	maxTargets  = 16
	maxQuestion = 32 << 10
)

// helloWait is how long a member may take to answer an empty question.
const helloWait = 10 * time.Second

// checkMembers has each member try what it would need as the leader.
func (c *checker) checkMembers(ctx context.Context) (checks []planner.Check) {
	if c.Members == nil {
		return nil
	}
	names := slices.Sorted(slices.Values(c.Members.MemberNames(ctx)))
	if len(names) < 2 { // The other checks were made from this one.
		return nil
	}
	failed := make([]error, len(names))
	eachMember(names, false, func(m int) { _, failed[m] = c.ask(ctx, names[m], nil, helloWait) })
	for _, group := range c.listTargets() {
		found := make([][]finding, len(names))
		eachMember(names, group.inTurn, func(m int) {
			if failed[m] == nil && len(group.targets) > 0 {
				found[m], failed[m] = c.askAll(ctx, names[m], group.targets)
			}
		})
		checks = append(checks, c.foldFindings(group, names, found)...)
	}
	for m, err := range failed {
		check := planner.Check{Host: "controller", Name: "server " + names[m]}
		check.Status = statusOf(attention.MemberUnhealthy)
		if err == nil {
			continue
		}
		check.Detail = "not checked, because it doesn't answer: " + err.Error()
		check.Fix = "start it; if it is gone for good, " + advise.Command("operator raft delete %s", names[m])
		checks = append(checks, check)
	}
	return checks
}

func eachMember(names []string, inTurn bool, f func(m int)) {
	var asking sync.WaitGroup
	for m := range names {
		if asking.Go(func() { f(m) }); inTurn {
			asking.Wait()
		}
	}
	asking.Wait()
}

// askAll returns a member's findings of all targets, or an error.
func (c *checker) askAll(ctx context.Context, member string, targets []target) ([]finding, error) {
	var questions [][]target
	size := 0
	for _, t := range targets {
		text, _ := json.Marshal(t) // Blocks always encode.
		if last := len(questions) - 1; last < 0 || len(questions[last]) == maxTargets || size+len(text) > maxQuestion {
			questions, size = append(questions, nil), 0
		}
		questions[len(questions)-1], size = append(questions[len(questions)-1], t), size+len(text)
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	found := make([][]finding, len(questions))
	loop.Parallel(len(questions), max(1, c.Parallel/maxTargets), func(i int) {
		var err error
		wait := time.Duration(len(questions[i])/c.Parallel+1) * (2*hypervisor.SwitchTimeout + 4*c.Timeout)
		found[i], err = c.ask(ctx, member, questions[i], wait)
		if err != nil {
			stop(err)
		}
	})
	if err := context.Cause(ctx); err != nil {
		return nil, err
	}
	return slices.Concat(found...), nil
}

func (c *checker) ask(ctx context.Context, member string, targets []target, wait time.Duration) ([]finding, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, wait, fmt.Errorf("no answer within %s", wait))
	defer cancel()
	question, _ := json.Marshal(reachQuestion{targets}) // Blocks always encode.
	text, err := c.Members.AskMember(ctx, member, question)
	var answer reachAnswer
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil:
		return nil, err
	case len(text) == 0:
		return nil, errors.New("it is starting or stopping")
	case json.Unmarshal(text, &answer) != nil || answer.Findings == nil || len(answer.Findings) != len(targets):
		return nil, errors.New("its answer can't be read")
	}
	return answer.Findings, nil
}

// foldFindings returns one check for the targets that all members reach, and one for each problem of the others. found
// has the findings of each member, and nil for one that didn't answer.
func (c *checker) foldFindings(group targetGroup, names []string, found [][]finding) (checks []planner.Check) {
	answered := membersWhere(names, func(m int) bool { return found[m] != nil })
	if answered == "" {
		return nil
	}
	reached := 0
	for i, t := range group.targets {
		var problems []finding
		for m := range names {
			if found[m] != nil && found[m][i].Problem != "" && !slices.Contains(problems, found[m][i]) {
				problems = append(problems, found[m][i])
			}
		}
		if len(problems) == 0 {
			reached++
		}
		for _, p := range problems {
			members := membersWhere(names, func(m int) bool { return found[m] != nil && found[m][i] == p })
			check := planner.Check{Status: planner.CheckFailed}
			check.Host, check.Name, check.Fix = t.describe(members, p)
			check.Name += " from servers"
			check.Detail = fmt.Sprintf("from %s: %s", members, strings.TrimPrefix(t.Device+": ", ": ")+p.Problem)
			if t.Fence != nil {
				check.Status = c.statusOfFenceFault()
			}
			if t.Fence != nil || t.Host == nil || c.info(t.Host).UUID != "" || members != answered {
				checks = append(checks, check) // A host that nobody reaches has failed its own check.
			}
		}
	}
	if reached == 0 {
		return checks
	}
	return slices.Insert(checks, 0, planner.Check{
		Host: "controller", Name: group.name + " from servers", Status: planner.CheckOK,
		Detail: fmt.Sprintf("%d of %d in reach from %s", reached, len(group.targets), answered),
	})
}

// membersWhere names some members, as in "server a" or "servers a, b".
func membersWhere(names []string, is func(m int) bool) string {
	var some []string
	for m, name := range names {
		if is(m) {
			some = append(some, name)
		}
	}
	switch len(some) {
	case 0:
		return ""
	case 1:
		return "server " + some[0]
	}
	return "servers " + strings.Join(some, ", ")
}
