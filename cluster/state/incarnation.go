package state

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// EndedLives returns the UUIDs of all incarnations that no longer have a host, such as terminated instances and
// unfinished creates. A shut-off domain with such a UUID is an orphan left by a late call.
//
// An instance keeps its UUID when it is renamed, so the UUID cannot be derived from the address in a domain's stamp.
// EndedLives therefore hashes every incarnation that ever existed; callers should reuse the result.
func (st State) EndedLives() map[string]bool {
	ended := make(map[string]bool, st.Lives.Len())
	for address, lives := range st.Lives.All() {
		for n := lives; n > 0; n-- {
			ended[InstanceUUID(st.ClusterID, spec.Address(address), n)] = true
		}
	}
	for _, op := range st.Operations.All() { // The UUID of a lost fleet's guest is derived from nothing here.
		if !op.Revives() || op.Action != Create || !op.Phase.Final() || op.Phase == Done {
			continue
		}
		if b := st.SourceOf(op.Backup); b != nil {
			ended[b.UUID] = true
		}
	}
	for _, in := range st.Instances.All() {
		delete(ended, in.UUID)
	}
	return ended
}

// recordIncarnation counts the incarnation of a new instance. An instance that was renamed during its creation carries
// a number from its old address, which may be lower than the new address's count. The count must not decrease, or a
// UUID would be assigned twice.
func (t *transition) recordIncarnation(in *Instance) {
	if lives, _ := t.Lives.Get(string(in.Address)); lives < in.Incarnation {
		t.Lives = t.Lives.With(string(in.Address), in.Incarnation)
	}
}

// maxLives is how many instances and volumes a tenant can ever make. The record counts each for good, so that no UUID
// is used twice.
const maxLives = 1_000_000

// checkLives refuses to make further instances or volumes for a tenant that has reached maxLives.
func (t *transition) checkLives(tenant string, ops []Operation) *Refusal {
	beginsLife := func(op Operation) bool {
		return (op.Action == Create || op.Action == CreateVolume) && op.Kind != Undelete && op.Kind != Unshelve
	}
	if tenant == "" || !slices.ContainsFunc(ops, beginsLife) {
		return nil
	}
	total := 0
	for _, n := range t.Lives.Prefix(tenant + "/") {
		total += int(n)
	}
	if total >= maxLives {
		return refuse(LimitReached, "stack %s has made %d instances and volumes, which is the limit: "+
			"make further ones in a new stack", tenant, total)
	}
	return nil
}
