package cloud

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// tries is how often a request is decided again because another one came between.
const tries = 8

// Edit commits the objects that decide returns, which must be of one stack. If one of them has changed meanwhile, it
// refreshes the view and calls decide again, so decide must read what it builds on. Afterwards the view has the result.
func (v *View) Edit(ctx context.Context, decide func() ([]state.Put, error)) error {
	if err := v.RequireOperator(); err != nil {
		return err
	}
	for try := 1; ; try++ {
		puts, err := decide()
		if err != nil || len(puts) == 0 {
			return err
		}
		want := &state.PutObjects{
			Stack: puts[0].Address.Tenant(), Puts: puts, By: v.Caller.String(), Request: v.Request, From: v.Caller.From,
			ByFleet: v.Caller.Tenant == "",
		}
		if want.Stack == "" && puts[0].Override == nil {
			return v.ownedByFolder(puts[0].Address, spec.Source{})
		}
		if want.ShareUserData(); !fitsLog(want) {
			return Errorf(TooLarge, "This changes too much at once: send it for fewer servers.")
		}
		result, err := v.Record.Propose(ctx, state.Command{Want: want})
		v.Refresh()
		switch {
		case err != nil || result.Refused == nil:
			return err
		case result.Refused.Code != state.Stale || try == tries:
			return result.Refused
		}
	}
}

// maxWant is the largest command that is proposed, in bytes. The log takes 512 KiB.
const maxWant = 500 << 10

func fitsLog(want *state.PutObjects) bool {
	data, _ := state.EncodeCommand(state.Entry{Command: state.Command{Want: want}}) // Propose reports an error.
	return len(data) <= maxWant
}

// editInTurn is Edit for requests that come in crowds for one key, such as Terraform's for the rules of a group. They
// wait for each other, where they would otherwise use up their tries.
func (v *View) editInTurn(ctx context.Context, key string, decide func() ([]state.Put, error)) error {
	return v.editInTurns(ctx, []string{key}, decide)
}

// editInTurns is editInTurn for several keys at once.
func (v *View) editInTurns(ctx context.Context, keys []string, decide func() ([]state.Put, error)) error {
	var needed [len(v.turns)]bool
	for _, key := range keys {
		needed[crc32.ChecksumIEEE([]byte(key))%uint32(len(needed))] = true
	}
	for i := range needed { // All take them in this order, so none waits forever.
		if needed[i] {
			v.turns[i].Lock()
			defer v.turns[i].Unlock()
		}
	}
	v.Refresh()
	return v.Edit(ctx, decide)
}

// NewObject returns a Put for a new object of the project. Its label is the name with a random suffix, so that the
// fleet's operators can read it although names may repeat. Its id derives from that address, as a domain's UUID does.
func (v *View) NewObject(kind, name string) state.Put { return v.NewObjectIn(v.Tenant, kind, name) }

// NewObjectIn is NewObject for another project.
func (v *View) NewObjectIn(tenant, kind, name string) state.Put {
	const longest = 32
	label := strings.ToLower(strings.ReplaceAll(spec.GuestName(name), ".", "-"))
	if label[0] <= '9' {
		label = "x" + label
	}
	suffix := make([]byte, 4)
	_, _ = io.ReadFull(cmp.Or(v.Random, rand.Reader), suffix) // never fails, see crypto/rand
	label = label[:min(len(label), longest)] + "-" + hex.EncodeToString(suffix)
	address := spec.NewAddress(kind, label).In(tenant)
	return state.Put{
		Address: address, ID: state.InstanceUUID(v.State.ClusterID, address, 1), Name: name, User: v.Caller.ID,
		Action: "create",
	}
}

// SetAttribute sets one attribute of a Put without changing the object that it came from. An empty value removes it.
func SetAttribute(p *state.Put, key, value string) {
	p.Attributes = maps.Clone(p.Attributes)
	if p.Attributes == nil {
		p.Attributes = map[string]string{}
	}
	p.Attributes[key] = value
	if value == "" {
		delete(p.Attributes, key)
	}
}

// RequireAPIOwner refuses to change a block unless the caller may, and its stack is the API's. source is its position.
func (v *View) RequireAPIOwner(a spec.Address, source spec.Source) error {
	if err := v.RequireOperator(); err != nil {
		return err
	}
	if !v.Reaches(a) {
		return Errorf(Forbidden, "%s belongs to project %s, which only shares it.", a.Local(), v.ProjectOf(a.Tenant()))
	}
	if !v.State.OwnedByAPI(a.Tenant()) {
		return v.ownedByFolder(a, source)
	}
	return nil
}

// ownedByFolder says where to change a block of a folder's stack.
func (v *View) ownedByFolder(a spec.Address, source spec.Source) *Error {
	if tenant := a.Tenant(); tenant != "" && v.State.Head(tenant) == 0 && !v.State.IsVacant(tenant) {
		return Errorf(Conflict, "A takeover has found the servers of stack %s, but not their settings. "+
			"Apply its folder, or write one with `novaplan export %[1]s`.", tenant).Because(FolderOwned)
	}
	where := "its files"
	if source.File != "" {
		where = fmt.Sprintf("%s (%s, line %d)", a.Local().Block(), source.File, source.Line)
	}
	return Errorf(Conflict, "Stack %s belongs to a folder: make the change in %s, and run `novaplan apply`.",
		v.ProjectOf(a.Tenant()), where).Because(FolderOwned)
}

// Command plans and approves one-off commands for instances or snapshots of one stack, whoever owns it. It returns once
// their operations are committed.
func (v *View) Command(ctx context.Context, asks ...plan.Ask) error {
	if err := v.RequireOperator(); err != nil {
		return err
	}
	defer v.Refresh()
	opts := plan.Options{Tenant: asks[0].Instance.Tenant(), Asks: asks, CutsPower: true}
	p, _, err := v.Controller.Plan(ctx, nil, opts)
	for try := 0; err == nil && try < tries; try++ {
		if refused := refusalOfPlan(p); refused != nil {
			return refused
		}
		var approved planner.Approved
		approved, err = v.Controller.Approve(ctx, planner.Approval{
			Options: opts, Base: p.Base, Digest: p.Digest, By: v.Caller.String(), Origin: v.Caller.From,
			Request: v.Request,
		})
		if p = approved.Plan; err == nil && !approved.Stale {
			return nil
		}
	}
	if err != nil {
		return err
	}
	return Errorf(Unavailable, "The fleet kept changing while this was planned. Try again.")
}

// refusalOfPlan returns the reason why a plan for one-off commands does nothing, or nil.
func refusalOfPlan(p *plan.Plan) error {
	if blocker := p.Blocked(); blocker != nil {
		return errorOfMessage(blocker)
	}
	switch {
	case slices.ContainsFunc(p.Changes, func(c plan.Change) bool { return c.Action == plan.ActRevertRebuild }):
		return Errorf(Conflict, "The resize was confirmed meanwhile.").Because(WrongState)
	case len(p.Operations)+len(p.Discard) > 0:
		return nil
	case len(p.Unplaced) > 0:
		return Errorf(Invalid, "%s", noValidHost(p.Unplaced[0].Reason.Message))
	case len(p.Errors) > 0:
		return errorOfMessage(&p.Errors[0])
	case len(p.Warnings) > 0:
		return errorOfMessage(&p.Warnings[0])
	}
	return Errorf(Conflict, "There is nothing to do.").Because(WrongState)
}

func errorOfMessage(m *plan.Message) error {
	text := Sentences(m.Summary, m.Detail...)
	switch m.Code {
	case plan.CodeQuota:
		return Errorf(Forbidden, "Quota exceeded: %s", text).Because(OverQuota)
	case plan.CodeScheduler: // Its text quotes the fleet's policy, and facts about a host.
		return Errorf(Unavailable, "The fleet's scheduler failed. Its operators see why with `novaplan explain`.")
	case plan.CodeLocked:
		return Errorf(Conflict, "%s", text).Because(Locked)
	case plan.CodeNoValidHost:
		return Errorf(Invalid, "%s", noValidHost(m.Summary))
	}
	return Errorf(Conflict, "%s", text).Because(WrongState)
}

// noValidHost begins with Nova's words, which scripts look for.
func noValidHost(why string) string { return "No valid host was found. " + Sentences(why) }
