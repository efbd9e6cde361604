package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// Transfer is an adopted guest that leaves the host stack's folder and becomes a server of a stack that the API owns.
// It keeps its UUID, which is the server's id.
type Transfer struct {
	From, To spec.Address
	Source   spec.Source // of the removed block that asks for it
}

// taskTransfer is the task of the change that brings a transferred guest its new stamp and filters. Clients don't see it.
const taskTransfer = "updating"

// Transfers returns those that a spec's removed blocks ask for, of the recorded instances that the spec lacks.
func (st State) Transfers(part *spec.Spec) (all []Transfer) {
	var kept map[spec.Address]bool
	for _, r := range part.Removed {
		if r.ToStack == "" || r.CheckToStack() != nil || part.Tenant || st.Level < levelRealSize {
			continue
		}
		if kept == nil {
			kept = declaredBlocks(part)
			for _, m := range part.Moved {
				kept[m.From] = true
			}
		}
		for _, in := range st.Instances.Prefix(string(r.From)) {
			if r.From.Covers(in.Address) && !kept[in.Address] {
				kept[in.Address] = true
				all = append(all, Transfer{From: in.Address, To: serverAddress(in, r.ToStack), Source: r.Source})
			}
		}
	}
	return all
}

// serverAddress returns an address in the form that clients' servers have.
func serverAddress(in *Instance, tenant string) spec.Address {
	const longest, digits = 32, 8
	label := strings.ToLower(strings.ReplaceAll(spec.GuestName(in.Name), ".", "-"))
	if label[0] <= '9' {
		label = "x" + label
	}
	label = label[:min(len(label), longest)] + "-" + in.UUID[:min(len(in.UUID), digits)]
	return spec.NewAddress("instance", label).In(tenant)
}

// transferConflicts returns the reasons why the transfers of a spec can't be made.
func (st State) transferConflicts(part *spec.Spec) (found []stack.Conflict) {
	for _, r := range part.Removed {
		if err := r.CheckToStack(); err != nil {
			found = append(found, stack.Conflict{Address: r.From, Source: r.Source, Summary: err.Error()})
		}
	}
	transfers := st.Transfers(part)
	if len(transfers) == 0 {
		return found
	}
	inWork, targets := st.InWork(), map[spec.Address]bool{}
	for _, tr := range transfers {
		why, advice := st.whyNoTransfer(tr, part, inWork[tr.From], targets[tr.To])
		targets[tr.To] = true
		if why != "" {
			found = append(found, stack.Conflict{Address: tr.From, Source: tr.Source, Advice: advice,
				Summary: fmt.Sprintf("%s can't go to stack %s: %s", tr.From, tr.To.Tenant(), why)})
		}
	}
	if len(found) > 0 {
		return found
	}
	after := st.Propose(part)
	for _, tenant := range tenantsOfTransfers(transfers) {
		theirs := after.Part(tenant)
		for _, c := range append(stack.CheckPart(theirs), after.conflictsWithOthers(theirs)...) {
			if at := slices.IndexFunc(transfers, func(tr Transfer) bool { return tr.To == c.Address }); at >= 0 {
				tr := transfers[at]
				found = append(found, stack.Conflict{Address: tr.From, Source: tr.Source,
					Summary: fmt.Sprintf("%s can't go to stack %s: %s", tr.From, tenant, c.Summary),
					Advice: "Keep the blocks that it refers to, outside of modules and shared. Or put its block " +
						"back, apply it without that setting, and then remove it."})
			}
		}
	}
	return found
}

// whyNoTransfer returns what stands against a transfer, if anything, and the way out.
func (st State) whyNoTransfer(tr Transfer, part *spec.Spec, isBusy, isTaken bool) (why, advice string) {
	in, _ := st.Instances.Get(string(tr.From))
	tenant := tr.To.Tenant()
	_, hasObject := st.Objects.Get(string(tr.To))
	switch {
	case in.Found == nil:
		return "only adopted guests can", "Put its block back."
	case st.Desired == nil || st.Desired.Index.Instances[tr.From] == nil:
		return "the record doesn't have its settings", "Put its block back and apply that first."
	case isBusy || in.Phase != Active:
		return "it is frozen, or an operation on it hasn't ended", "`novaplan status` shows which. Apply again afterwards."
	case len(in.AttachedVolumes()) > 0:
		return "it has volumes of this folder", "Put its block back without attach, and apply that first."
	case tenant == part.Stack || !st.OwnedByAPI(tenant) && !st.IsVacant(tenant):
		return "that stack belongs to a folder", "Name a stack that is empty, or that API clients own."
	case isTaken || hasObject || st.Exists(tr.To):
		return fmt.Sprintf("%s is taken", tr.To), "Put its block back with another name, and apply that first."
	}
	for _, s := range st.Snapshots.All() {
		if s.Instance == tr.From {
			return fmt.Sprintf("it has %s", s.Address), "Put its block back, and delete its snapshots first."
		}
	}
	return "", ""
}

func tenantsOfTransfers(transfers []Transfer) []string {
	tenants := map[string]bool{}
	for _, tr := range transfers {
		tenants[tr.To.Tenant()] = true
	}
	return slices.Sorted(maps.Keys(tenants))
}

// prepareTransfers gives the stacks that are about to get guests to the API.
func (t *transition) prepareTransfers(part *spec.Spec, by string) *Refusal {
	for _, tenant := range tenantsOfTransfers(t.Transfers(part)) {
		if refused := t.giveToAPI(&PutObjects{Stack: tenant, By: by}); refused != nil {
			return refused
		}
	}
	return nil
}

// applyTransfers makes objects of guests that have left the applied spec. Their blocks come from the previous one.
func (t *transition) applyTransfers(transfers []Transfer) {
	names := map[spec.Address]spec.Address{}
	for _, tr := range transfers {
		have, exists := t.Instances.Get(string(tr.From))
		_, taken := t.Objects.Get(string(tr.To))
		if !exists || taken || t.Exists(tr.To) || t.previousSpec == nil || t.previousSpec.Index.Instances[tr.From] == nil {
			continue // transferConflicts blocks such a plan.
		}
		block := serverBlock(*t.previousSpec.Index.Instances[tr.From], tr.To)
		names[tr.From] = tr.To
		t.Objects = t.Objects.With(string(tr.To), &Object{
			Address: tr.To, ID: have.UUID, Name: cmp.Or(block.Metadata[spec.NovaName], block.Name),
			Block: Block{Instance: block}, Created: cmp.Or(have.CreatedAt, t.Time), Updated: t.Time, Version: t.Index,
			Change: &Change{Task: taskTransfer},
		})
	}
	if len(names) == 0 {
		return
	}
	t.renameElements(names)
	owners := map[string]spec.Address{} // by UUID
	for _, tr := range transfers {
		if old, ok := t.Instances.Get(string(names[tr.From])); ok {
			in := *old
			in.Stack, owners[in.UUID] = tr.To.Tenant(), tr.To
			t.setInstance(&in)
		}
	}
	for id, old := range t.Backups.All() {
		if to := owners[old.UUID]; to != "" && names[old.Instance] == to {
			b := *old
			b.Instance = to
			t.Backups = t.Backups.With(id, &b)
		}
	}
	for _, tenant := range tenantsOfTransfers(transfers) {
		t.Desired = t.desiredWithObjects(tenant)
	}
}

// serverBlock returns a folder's block as a client's server has it. What only a folder can take back is left out, except
// that prevent_destroy becomes a lock.
func serverBlock(in spec.Instance, to spec.Address) *spec.Instance {
	if in.Lifecycle.PreventDestroy {
		in.Locked = cmp.Or(in.Locked, "it had prevent_destroy")
	}
	in.Address, in.Source, in.Host, in.Lifecycle = to, spec.Source{}, "", spec.Lifecycle{}
	in.DependsOn, in.Update, in.Ready = nil, nil, nil
	in.OnPoweroff = spec.OffStop
	return &in
}
