package lang

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/spec"
)

// A spec that arrives evaluated is checked by replaying it: the values of each element become literal attributes
// (replay_content.go), which its table reads as it reads those of a file. The rules are thus stated only once.

// maxReplayErrors ends a replay, because a few bytes of a request can repeat a mistake a million times.
const maxReplayErrors = 20

// replay is the state of one call to Check.
type replay struct {
	elements map[spec.Address]any // pointers to the elements of the spec and of the catalog
	current  spec.Address         // the element that is being replayed, if any
	layouts  map[*schema]*layout
}

// Check returns the first errors that Load would report for a folder that evaluates to s, with the positions that s
// claims. Secrets may be sealed. catalog is what Options.Catalog would return. Check reads no file and modifies
// neither spec. It leaves the expressions of checks, filters and weighers to the planner, which compiles them.
func Check(ctx context.Context, s, catalog *spec.Spec) (diags hcl.Diagnostics) {
	ev := newEvaluator(ctx, "", Options{Confined: true})
	ev.replay = &replay{elements: make(map[spec.Address]any, len(s.Instances)), layouts: map[*schema]*layout{}}
	ev.tenant, ev.catalog = s.TenantName(), catalogState{spec: cmp.Or(catalog, &spec.Spec{}), adopted: true}
	defer func() {
		r := recover()
		if _, aborted := r.(evalAbort); r != nil && !aborted {
			panic(r)
		}
		if diags = ev.diags; ev.cancelled() {
			diags = append(diags, &hcl.Diagnostic{Severity: hcl.DiagError, Summary: "Checking was cancelled",
				Detail: fmt.Sprintf("The spec wasn't checked to its end: %s.", ctx.Err())})
		}
	}()
	s = s.Canonical()
	for _, k := range allKinds() {
		k.index(ev, s)
	}
	for _, k := range allKinds() {
		if ev.errors == 0 { // Later kinds rely on the blocks that they refer to.
			k.replay(ev, s)
		}
	}
	ev.replay.current = ""
	ev.replaySettings(s)
	if ev.replayHistory(s); ev.errors == 0 {
		ev.checkFolder(s)
	}
	return nil
}

// addReplayed is add for a replay. It names the element, since the sender may have no files to look at.
func (ev *evaluator) addReplayed(d *hcl.Diagnostic) {
	if d.Severity != hcl.DiagError {
		return
	}
	if ev.replay.current != "" {
		d.Detail = string(ev.replay.current) + ": " + d.Detail
	}
	d.Detail = fmt.Sprintf("%.2000s", maskText(d.Detail))
	ev.diags = append(ev.diags, d)
	if ev.errors >= maxReplayErrors {
		panic(evalAbort{errors.New("too many errors")})
	}
}

// abortIfCancelled ends a replay from within the checks, some of which take quadratic time.
func (s *session) abortIfCancelled() {
	if err := s.ctx.Err(); err != nil {
		panic(evalAbort{err})
	}
}

// listOfType returns the list of s that holds elements of type T.
func listOfType[T any](s *spec.Spec) []T {
	for _, field := range reflect.ValueOf(s).Elem().Fields() {
		if list, ok := reflect.TypeAssert[[]T](field); ok {
			return list
		}
	}
	return nil
}

func addressOfElement(element any) spec.Address {
	return element.(interface{ Head() spec.Head }).Head().Address
}

func rangeOfSource(s spec.Source) hcl.Range {
	at := hcl.Pos{Line: s.Line, Column: 1, Byte: s.Line} // errorOnce tells places apart by their offsets.
	return hcl.Range{Filename: s.File, Start: at, End: at}
}

func rangeOfElement(element any) hcl.Range {
	if in, ok := element.(*spec.Instance); ok {
		return rangeOfSource(in.Source)
	}
	return rangeOfSource(reflect.ValueOf(element).Elem().FieldByName("Source").Interface().(spec.Source))
}

// replayedBlock is blockAt for a replay. Any block may exist, because one without elements leaves no trace in a spec.
func (s *session) replayedBlock(a spec.Address) *block {
	s.abortIfCancelled()
	b := &block{address: a, content: &content{}}
	if element := s.replay.elements[a]; element != nil {
		b.kind, b.def = s.root.kinds[a.Kind()].kind, rangeOfElement(element)
	}
	return b
}

// checkAddress reports whether a is the canonical address of a block of a kind in the spec's own stack.
func (ev *evaluator) checkAddress(at hcl.Range, a spec.Address, kind string) bool {
	if parsed, err := spec.ParseAddress(string(a)); err != nil || parsed != a || a.Kind() != kind ||
		a.Tenant() != ev.tenant {
		ev.errorf(at, "Invalid address", "%q isn't an address such as %s.", a, spec.NewAddress(kind, "a").In(ev.tenant))
		return false
	}
	return true
}

func (t *table[T]) index(ev *evaluator, s *spec.Spec) {
	own, shared := listOfType[T](s), listOfType[T](ev.catalog.spec)
	for i := range shared {
		if a := addressOfElement(&shared[i]); a.Tenant() != ev.tenant {
			ev.replay.elements[a] = &shared[i]
		}
	}
	for i := range own {
		switch a, at := addressOfElement(&own[i]), rangeOfElement(&own[i]); {
		case !ev.checkAddress(at, a, t.kindName):
		case ev.replay.elements[a] != nil:
			ev.errorf(at, "Duplicate block", "%s is there twice.", a)
		case s.Tenant && slices.Contains(hostStackKinds, t.kindName):
			ev.refuseInTenant(at, t.kindName)
		default:
			ev.replay.elements[a] = &own[i]
		}
	}
}

func (t *table[T]) replay(ev *evaluator, s *spec.Spec) {
	var given, read T
	var previous reflect.Value
	b, all := &block{kind: t}, listOfType[T](s)
	ck := &checker{ev: ev, block: b}
	for i := range all {
		before := ev.errors
		given, b.address, b.def = all[i], addressOfElement(&all[i]), rangeOfElement(&all[i])
		ev.replay.current = b.address
		ev.undoDerivations(b.def, &given)
		// Instances are many and mostly alike, and their attributes are read independently of each other.
		if in, ok := any(&given).(*spec.Instance); !ok || in.Adopt != nil {
			previous = reflect.Value{}
		}
		if t.replayBody(ev, b, &given, &read, previous); ev.errors == before && t.check != nil {
			t.check(ck, &read)
		}
		if previous = reflect.ValueOf(&all[i]).Elem(); ev.errors > before {
			previous = reflect.Value{}
		}
	}
}

// replayBody reads the values of given into read, except those that the optional previous element has too.
func (t *table[T]) replayBody(ev *evaluator, b *block, given, read *T, previous reflect.Value) {
	before, from := ev.errors, reflect.ValueOf(given).Elem()
	*read, b.content = *given, ev.contentOf(t.sch, from, previous, b.def)
	if t.fill(ev, b.content, scope{block: b}, read, allItems); ev.errors > before {
		return
	}
	if name, differs := findRespelled(from, reflect.ValueOf(read).Elem()); differs {
		ev.errorf(b.def, "Invalid value for "+name, "No folder evaluates to this value of %s. Send it in canonical "+
			"form, without repetitions and with its default filled in, or send the files.", name)
	}
}

// undoDerivations checks the parts of an element that no attribute sets as they are, and makes them fit for a replay.
func (ev *evaluator) undoDerivations(at hcl.Range, element any) {
	switch e := element.(type) {
	case *spec.Image:
		if e.Digest != "" && spec.UploadDigest(spec.UploadPrefix+e.Digest) == "" {
			ev.errorf(at, "Invalid digest", "A digest is \"sha256:<64 hex digits>\", this is %q.", e.Digest)
		}
		// Without a format the file would be opened. Its path is that of the sender's operating system.
		e.Format, e.Location = cmp.Or(e.Format, "qcow2"), spec.WithoutLogins(e.Location)
		if ev.tenant == "" && e.Location != "" && !strings.Contains(e.Location, "://") && !e.IsUpload() {
			e.Location, e.Written = "/file", ""
		}
	case *spec.Volume:
		if file := e.File(); e.HasFile() {
			ev.undoDerivations(at, &file)
			e.SetFile(file)
		}
	case *spec.SecurityGroup:
		rules := slices.Concat(rulesToward(e, spec.Ingress), rulesToward(e, spec.Egress))
		if len(rules) < len(e.Rules) {
			ev.errorf(at, "Invalid rule", "The direction of a rule is ingress or egress.")
		}
		e.Rules = rules
	}
}

func rulesToward(g *spec.SecurityGroup, d spec.Direction) []spec.SecurityRule {
	return slices.DeleteFunc(slices.Clone(g.Rules), func(r spec.SecurityRule) bool { return r.Direction != d })
}

// replayedReference is referenceValue for a replay, in which a reference is its address.
func (a *arg) replayedReference(to spec.Address, kind string) (spec.Address, bool) {
	a.ev.abortIfCancelled()
	// After a lost record, the host stack comes back before the tenants whose blocks it borrows.
	known := a.ev.replay.elements[to] != nil || a.ev.tenant == "" && to.Tenant() != ""
	switch is := to.Kind(); {
	case is != kind && (is != "snapshot" || kind != "image"):
		a.fail("Wrong type", "%s wants a reference to %s block, this is %q.", a.name, withArticle(kind), to)
	case !known:
		a.fail("Unknown reference", "%s refers to %s, which isn't in the spec and which no stack shares.", a.name, to)
	}
	return to, !a.failed
}

// replaySettings replays the blocks that nothing can refer to.
func (ev *evaluator) replaySettings(s *spec.Spec) {
	settingsTable.replayBody(ev, &block{}, s, new(spec.Spec), reflect.Value{})
	replayFleetSetting(ev, schedulerTable, &s.Scheduler)
	replayFleetSetting(ev, migrationTable, &s.Migration)
	replayFleetSetting(ev, fencingTable, &s.Fencing)
	ev.replayBackupLimits(s.Backup)
	var quotas []*block
	for _, q := range s.Quotas {
		at := rangeOfSource(q.Source)
		if s.Tenant {
			ev.refuseInTenant(at, "quota")
		}
		body := ev.contentOf(quotaTable.sch, reflect.ValueOf(&q).Elem(), reflect.Value{}, at)
		quotas = append(quotas, &block{label: q.Stack, def: at, content: body})
	}
	ev.evalQuotas(quotas)
	for _, c := range s.Checks {
		ev.checkAddress(rangeOfSource(c.Source), c.Address, "check")
	}
}

func replayFleetSetting[T any](ev *evaluator, t *table[T], given *T) {
	switch at := rangeOfElement(given); {
	case ev.tenant == "":
		t.replayBody(ev, &block{def: at}, given, new(T), reflect.Value{})
	case !reflect.ValueOf(given).Elem().IsZero():
		ev.refuseInTenant(at, t.kindName)
	}
}

// replayHistory checks moves and removals, as far as that is possible without knowing which blocks are empty.
func (ev *evaluator) replayHistory(s *spec.Spec) {
	from := map[spec.Address]hcl.Range{}
	for _, m := range s.Moved {
		at := rangeOfSource(m.Source)
		from[m.From] = at
		switch {
		case !ev.checkAddress(at, m.From, m.From.Kind()) || !ev.checkAddress(at, m.To, m.From.Kind()):
		case m != spec.Moved{From: m.From, To: m.To, Source: m.Source}:
			ev.errorf(at, "Invalid move", "Only the planner sets the shift of a move.")
		case m.From.Module() == "" && (m.From == m.To || ev.replay.elements[m.From] != nil):
			ev.checkMove(movedBlock{literalAt(at, str(m.From)), literalAt(at, str(m.To))}, m.From, m.To, nil, nil)
		}
	}
	ev.checkChains(s.Moved, from, nil)
	var remaining []removal
	for _, r := range s.Removed {
		at := rangeOfSource(r.Source)
		if ev.checkTenantRemoval(&block{def: at}, removedBlock{destroy: r.Destroy}); r.Parked != "" {
			ev.errorf(at, "Invalid removal", "Only the planner parks what is removed.")
		}
		if ev.checkAddress(at, r.From, r.From.Kind()) && ev.replay.elements[r.From] != nil {
			remaining = append(remaining, removal{r, ev, at})
		}
	}
	checkRemovals(remaining, s.Moved)
}
